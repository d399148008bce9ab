# Two stages: build with the official Go image, ship one static binary, certificate authorities, and empty directories for data and keys.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
# For "dunlin version". A clone needs no COMMIT; a linked work tree or a build from a URL does.
ARG COMMIT
RUN CGO_ENABLED=0 go build -pgo cmd/dunlin/load.pgo -trimpath -buildvcs=false -o /out/dunlin \
      -ldflags="-s -w -X github.com/dunlindb/dunlin/internal/version.linked=${COMMIT:-$(sh packaging/head-commit)}" ./cmd/dunlin && \
    mkdir -p /out/data

FROM scratch
COPY --from=build /out/dunlin /dunlin
# For backups to S3 by HTTPS.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A new volume takes its owner from here.
COPY --from=build --chown=65532:65532 /out/data /data
COPY --from=build --chown=65532:65532 /out/data /keys
USER 65532:65532
# A restore from a pipe needs a temporary file. The volume is writable even if the root file system is read-only.
ENV DUNLIN_DATA=/data TMPDIR=/data
VOLUME ["/data"]
EXPOSE 8000 8100 8200 8200/udp
HEALTHCHECK --interval=3s --timeout=2s --start-period=15s --retries=3 CMD ["/dunlin", "health"]
STOPSIGNAL SIGTERM
ENTRYPOINT ["/dunlin"]
CMD ["serve"]
