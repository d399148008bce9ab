# What is worth a name. Everything that must hold before a change lands is in .ci/run.

TORTURE ?= 10m
SIM ?= forever
MUTANTS ?= all
PLATFORMS ?= linux/amd64 linux/arm64 darwin/amd64 darwin/arm64
DIST ?= dist

.PHONY: build release image manifests test ci sim mutants torture bench pgo baseline benchstat

# With the profile of a load: a little less CPU, and a compilation of everything for it.
build:
	go build -pgo cmd/dunlin/load.pgo -ldflags "-X github.com/dunlindb/dunlin/internal/version.linked=$$(packaging/head-commit)" -o dunlin ./cmd/dunlin

# Tarballs, Debian packages, the clients' packages, the chart and checksums. Each of the PLATFORMS takes some minutes the first time.
release:
	packaging/release $(DIST) $(PLATFORMS)

image:
	docker build --build-arg COMMIT=$$(packaging/head-commit) -t dunlin:latest .

# The plain Kubernetes manifests, from the chart.
manifests:
	packaging/kubernetes/generate packaging/kubernetes

test:
	go test ./...

ci:
	.ci/run

# Kills, freezes, restarts and, as root, cuts the network of real nodes under load for TORTURE with each durability, and
# judges what the clients were told by what the replicas hold. It prints seeds and counts. ARGS gives more flags.
torture: build
	./dunlin torture --time $(TORTURE) $(ARGS)
	./dunlin torture --time $(TORTURE) --durability os $(ARGS)

# Simulates whole clusters in virtual time, with faults, until it is stopped or for SIM, and prints counts. What
# breaks a promise is shown with its seed: DUNLIN_SEED=123 go test -v -run TestSeed ./internal/proof/sim runs one again.
sim:
	DUNLIN_SIM=$(SIM) go test -count=1 -v -timeout 0 -run '^TestForever$$' ./internal/proof/sim

# Plants protocol bugs, one after the other, and shows which of them the simulator finds, and how fast. MUTANTS is a
# pattern for their names.
mutants:
	DUNLIN_MUTANTS='$(MUTANTS)' go test -count=1 -v -timeout 12h -run '^TestMutants$$' ./internal/proof/sim

# Measures Dunlin beside the other servers that are installed (about three minutes a round) and writes the tables of
# docs/results.md. BENCH gives more flags, e.g. BENCH="--rounds 1 --bin ~/go/bin".
bench:
	go run ./internal/proof/bench --write docs/results.md $(BENCH)

# Profiles clusters under load, for the compiler (profile-guided optimization). Worth it after a change of what a request
# does; an old profile does no harm.
pgo:
	go run ./internal/proof/bench --profile --window 14s --pgo cmd/dunlin/load.pgo

# Micro-benchmarks of the packages on the path of a request: for how long each runs, and how often.
MICRO = ./antientropy ./api ./coordinator ./hinted ./internal/storage ./internal/transport ./internal/wire ./ring ./vclock
MICROBENCH = go test -run '^$$' -bench . -benchtime 200ms -count 6 -timeout 20m $(MICRO)

# Writes what they cost now into internal/proof/bench/baseline.txt. Only on a machine that does nothing else.
baseline:
	$(MICROBENCH) >internal/proof/bench/now.out
	mv internal/proof/bench/now.out internal/proof/bench/baseline.txt

# Shows what changed since then.
benchstat:
	$(MICROBENCH) >internal/proof/bench/now.out
	go tool -modfile=tools/go.mod benchstat internal/proof/bench/baseline.txt internal/proof/bench/now.out
