{{/*
The name of the objects. Volumes are found by it, so its rule must never change.
A Service's name begins with a letter and has no dots. A CronJob's has at most 52 characters, of which "-backup" takes 7.
A name that ends like the objects of another release gets the hash, too.
*/}}
{{- define "dunlin.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (print .Release.Name "-" .Chart.Name) -}}
{{- if and (regexMatch "^[a-z][-a-z0-9]{0,44}$" $name) (not (regexMatch "dunlin.*-(peers|backup)$" $name)) -}}
  {{- $name -}}
{{- else -}}
  {{- $legal := regexReplaceAll "[^a-z0-9]" (lower $name) "-" -}}
  {{- regexReplaceAll "^[0-9]" $legal "d${0}" | trunc 36 | trimAll "-" }}-{{ sha256sum $name | trunc 8 -}}
{{- end -}}
{{- end -}}

{{/* A map as YAML, with strings as values and without its nulls. toString would write 2000000 as 2e+06. */}}
{{- define "dunlin.strings" -}}
{{- $strings := dict -}}
{{- range $key, $value := . -}}
  {{- if not (kindIs "invalid" $value) -}}
    {{- $_ := set $strings $key (kindIs "string" $value | ternary $value (toJson $value)) -}}
  {{- end -}}
{{- end -}}
{{- if $strings }}{{ toYaml $strings }}{{ end -}}
{{- end -}}

{{/* The fields that the pods of the nodes and of the backup share. */}}
{{- define "dunlin.pod" -}}
enableServiceLinks: false # they would set variables such as DUNLIN_PORT
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with include "dunlin.strings" .Values.nodeSelector }}
nodeSelector: {{- nindent 2 . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* The URL of the Service, for clients in its namespace. */}}
{{- define "dunlin.url" -}}
{{- if .Values.https.secret -}}
  https://{{ .Values.https.host | default (include "dunlin.name" .) }}:8443
{{- else -}}
  http://{{ include "dunlin.name" . }}:8000
{{- end -}}
{{- end -}}
