{{- if .Values.metrics.podMonitor -}}
{{- $name := include "dunlin.name" . -}}
{{- $labels := include "dunlin.strings" .Values.metrics.labels | fromYaml -}}
{{- $access := get (.Values.env | default dict) "DUNLIN_ACCESS" | toString -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{- merge $labels (dict "app.kubernetes.io/name" $name) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  podMetricsEndpoints:
    - path: /metrics
      {{- if .Values.https.secret }}
      port: https
      scheme: https
      tlsConfig:
        serverName: {{ .Values.https.host | default $name | quote }} # the certificate does not have the pod's address
        {{- if .Values.https.ca }}
        ca:
          secret: {name: {{ quote .Values.https.secret }}, key: ca.crt}
        {{- end }}
      {{- else }}
      port: http
      {{- end }}
      {{- if or .Values.metrics.secret (ne $access "open") }}
      authorization:
        credentials: {name: {{ .Values.metrics.secret | default (print $name "-metrics") | quote }}, key: token}
      {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: dunlin} # the alert DunlinNodeDown uses this name
        - {action: replace, targetLabel: statefulset, replacement: {{ $name }}}
        # The pod's address would begin new series at each restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name], replacement: "${1}.{{ $name }}-peers:8000"}
{{- end }}
