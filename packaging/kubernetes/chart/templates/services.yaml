{{- $name := include "dunlin.name" . -}}
apiVersion: v1
kind: Service # for clients: the pods that are ready
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
  {{- with include "dunlin.strings" .Values.service.annotations }}
  annotations: {{- nindent 4 . }}
  {{- end }}
spec:
  {{- if ne .Values.service.type "ClusterIP" }}
  type: {{ .Values.service.type }}
  {{- end }}
  selector: {app.kubernetes.io/name: {{ $name }}, serves-clients: "true"}
  ports:
    {{- if not .Values.https.only }}
    - {name: http, port: 8000, targetPort: http}
    {{- end }}
    {{- if .Values.https.secret }}
    - {name: https, port: 8443, targetPort: https}
    {{- end }}
---
apiVersion: v1
kind: Service # for nodes: a name for each pod
metadata:
  name: {{ $name }}-peers
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # no founder is ready before it has found the others
  selector: {app.kubernetes.io/name: {{ $name }}}
  ports:
    - {name: rpc, port: 8100, targetPort: rpc}
    - {name: gossip, port: 8200, targetPort: gossip}
    - {name: gossip-udp, port: 8200, targetPort: gossip-udp, protocol: UDP}
