{{/* Refuses bad values, each with one sentence. The schema has checked the keys and the types. */}}
{{- define "dunlin.check" -}}
{{- if not .image -}}
  {{- fail "image is missing; name the image that you have pushed, as in --set image=REGISTRY/dunlin:TAG" -}}
{{- else if not (regexMatch `^\w[-\w.:/@]*:\w[-\w.]*$` (toString .image)) -}}
  {{- fail (printf "image is %s; use one string with a tag or a digest, such as REGISTRY/dunlin:TAG" (toJson .image)) -}}
{{- end -}}

{{- if and .replicas (lt (int .replicas) 3) -}}
  {{- fail (printf "replicas is %v, but a cluster has three founders; use 3 or more, or 0 for a pause" .replicas) -}}
{{- end -}}

{{- if not (regexMatch `^([1-9]\d*(\.\d+)?|0\.\d+)[MGTP]i?$` (toString .storage.size)) -}}
  {{- fail (printf "storage.size is %s; use a size with one of the units Mi, Gi and Ti, such as 10Gi" (toJson .storage.size)) -}}
{{- end -}}

{{- if or (lt (int .stopTimeoutSeconds) 1) (gt (int .stopTimeoutSeconds) 86400) -}}
  {{- fail (printf "stopTimeoutSeconds is %s; use 1 to 86400" (toJson .stopTimeoutSeconds)) -}}
{{- end -}}

{{- range $name, $_ := include "dunlin.strings" .env | fromYaml -}}
  {{- if eq $name "DUNLIN_LEAVE_ON_STOP" -}}
    {{- fail "env.DUNLIN_LEAVE_ON_STOP would move a pod's data at each restart; remove it, since pods leave when you lower replicas" -}}
  {{- else if eq $name "DUNLIN_LEAVE_TIMEOUT" -}}
    {{- fail "env.DUNLIN_LEAVE_TIMEOUT must fit the pod's grace period; set stopTimeoutSeconds instead" -}}
  {{- else if regexMatch "^DUNLIN_(HTTPS|TLS_CERT|TLS_KEY)$" $name -}}
    {{- fail (printf "env.%s belongs to the chart; set https.secret instead" $name) -}}
  {{- else if regexMatch "^DUNLIN_SECRET(_FILE)?$" $name -}}
    {{- fail (printf "env.%s belongs to the chart; set secret to the name of a Secret instead" $name) -}}
  {{- else if regexMatch "^DUNLIN_(NAME|ADVERTISE|SEEDS|DATA|HTTP|RPC|GOSSIP|KUBERNETES)$" $name -}}
    {{- fail (printf "env.%s belongs to the chart; remove it" $name) -}}
  {{- end -}}
{{- end -}}

{{- range $label, $_ := include "dunlin.strings" .podLabels | fromYaml -}}
  {{- if eq $label "app.kubernetes.io/name" "serves-clients" -}}
    {{- fail (printf "podLabels has %s, by which the chart selects its pods; use another label" $label) -}}
  {{- end -}}
{{- end -}}

{{- if and .https.only (not .https.secret) -}}
  {{- fail "https.only leaves the Service without a port; set https.secret, too" -}}
{{- else if not (regexMatch `^[-\w.]*$` (.https.host | default "")) -}}
  {{- fail (printf "https.host is %q; use a host name without a scheme or a port" .https.host) -}}
{{- end -}}

{{- if .backup.target -}}
  {{- if not (regexMatch "^s3://[^/]" .backup.target) -}}
    {{- fail (printf "backup.target is %q; use s3://BUCKET/PATH, since the backup's pod has no volume" .backup.target) -}}
  {{- else if not (regexMatch `^(@.+|\S+(\s+\S+){4})$` (toString .backup.schedule)) -}}
    {{- fail (printf `backup.schedule is %s; use the five fields of cron, such as "17 3 * * *"` (toJson .backup.schedule)) -}}
  {{- end -}}
  {{- range list "keep" "timeoutSeconds" -}}
    {{- if lt (get $.backup . | int) 1 -}}
      {{- fail (printf "backup.%s is %s; use 1 or more" . (get $.backup . | toJson)) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end -}}
