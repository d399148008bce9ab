{{- include "dunlin.check" .Values -}}
{{- $name := include "dunlin.name" . -}}
{{- $env := include "dunlin.strings" .Values.env | fromYaml -}}
{{- /* YAML reads an unquoted off as false, which these variables do not accept. */ -}}
{{- range list "DUNLIN_COMPRESSION" "AUTOMEMLIMIT" "GOGC" -}}
  {{- if eq (get $env .) "false" }}{{ $_ := set $env . "off" }}{{ end -}}
{{- end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ $name }}-peers
  podManagementPolicy: Parallel # the founders wait for each other
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  selector:
    matchLabels: {app.kubernetes.io/name: {{ $name }}}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
        serves-clients: "true" # remove it to take a pod out of the service
        {{- with include "dunlin.strings" .Values.podLabels }}{{ nindent 8 . }}{{ end }}
      {{- with include "dunlin.strings" .Values.podAnnotations }}
      annotations: {{- nindent 8 . }}
      {{- end }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: true
      terminationGracePeriodSeconds: {{ add .Values.stopTimeoutSeconds 60 }} # a minute more than DUNLIN_LEAVE_TIMEOUT
      {{- include "dunlin.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      # ScheduleAnyway also runs on clusters with few machines or without zones. DoNotSchedule enforces the spread.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.spread }}
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.spread }}
          labelSelector:
            matchLabels: {app.kubernetes.io/name: {{ $name }}}
      containers:
        - name: dunlin
          image: {{ .Values.image }} # the image that you have pushed; give each build a tag of its own
          imagePullPolicy: IfNotPresent
          command: [/dunlin, serve]
          env:
            - name: DUNLIN_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            # Not the pod's name in DNS: after a restart, that has the old address for a while.
            - name: DUNLIN_ADVERTISE
              valueFrom:
                fieldRef: {fieldPath: status.podIP}
            # Kubernetes 1.35 copies this label from the machine to the pod. Without it, the node has no zone.
            - name: DUNLIN_ZONE
              {{- if hasKey $env "DUNLIN_ZONE" }}
              value: {{ quote $env.DUNLIN_ZONE }}
              {{- else }}
              valueFrom:
                fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}
              {{- end }}
            # The three founders, and any pod. This stays the same for any number of replicas from 3 up.
            - name: DUNLIN_SEEDS
              value: {{ range until 3 }}{{ $name }}-{{ . }}@{{ $name }}-{{ . }}.{{ $name }}-peers:8200,{{ end }}{{ $name }}-peers:8200
            - {name: DUNLIN_DATA, value: /data}
            - {name: DUNLIN_SECRET_FILE, value: /keys/secret}
            - {name: DUNLIN_ACCESS, value: {{ $env.DUNLIN_ACCESS | default "required" | toYaml }}}
            - {name: DUNLIN_LOG_FORMAT, value: {{ $env.DUNLIN_LOG_FORMAT | default "json" | toYaml }}}
            # A stopping pod serves until the others can spare it. After a scale-down, it hands over its data.
            - {name: DUNLIN_KUBERNETES, value: "on"}
            - {name: DUNLIN_LEAVE_TIMEOUT, value: {{ int .Values.stopTimeoutSeconds }}s}
            # A pod that has lost its volume replaces the member of its name.
            - {name: DUNLIN_REPLACE, value: {{ $env.DUNLIN_REPLACE | default "on" | quote }}}
            {{- if or $env.DUNLIN_CLUSTER (ne $name "dunlin") }}
            # A pod of another release may get the address of one of these pods.
            - {name: DUNLIN_CLUSTER, value: {{ $env.DUNLIN_CLUSTER | default $name | quote }}}
            {{- end }}
            {{- if .Values.https.secret }}
            - {name: DUNLIN_HTTPS, value: ":8443"}
            - {name: DUNLIN_TLS_CERT, value: /tls/tls.crt}
            - {name: DUNLIN_TLS_KEY, value: /tls/tls.key}
            {{- end }}
            {{- range $key, $value := omit $env "DUNLIN_ZONE" "DUNLIN_ACCESS" "DUNLIN_LOG_FORMAT" "DUNLIN_REPLACE" "DUNLIN_CLUSTER" }}
            - {name: {{ quote $key }}, value: {{ quote $value }}}
            {{- end }}
          ports:
            - {name: http, containerPort: 8000}
            - {name: rpc, containerPort: 8100}
            - {name: gossip, containerPort: 8200}
            - {name: gossip-udp, containerPort: 8200, protocol: UDP}
            {{- if .Values.https.secret }}
            - {name: https, containerPort: 8443}
            {{- end }}
          startupProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 300
            terminationGracePeriodSeconds: 30
          readinessProbe:
            httpGet: {path: {{ if .Values.readinessQuorum }}"/readyz?quorum=true"{{ else }}/readyz{{ end }}, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /livez, port: http}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
            terminationGracePeriodSeconds: 30 # a node that hangs does not get the pod's long grace period
          lifecycle:
            preStop:
              sleep: {seconds: 5} # the service sends requests to a stopping pod for a moment
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: keys, mountPath: /keys, readOnly: true}
            {{- if .Values.https.secret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
      volumes:
        - name: keys
          secret:
            secretName: {{ .Values.secret | default $name | toYaml }}
            defaultMode: 288 # 0440
        {{- if .Values.https.secret }}
        - name: tls
          secret:
            secretName: {{ quote .Values.https.secret }}
            defaultMode: 288
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
