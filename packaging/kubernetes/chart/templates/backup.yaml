{{- if .Values.backup.target -}}
{{- $name := include "dunlin.name" . -}}
{{- $backup := .Values.backup -}}
{{- $nodesCA := and .Values.https.secret .Values.https.ca -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {app.kubernetes.io/name: {{ $name }}-backup}
spec:
  schedule: {{ quote $backup.schedule }}
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 43200 # a run that was missed starts up to 12 hours late
  jobTemplate:
    spec:
      activeDeadlineSeconds: {{ int $backup.timeoutSeconds }} # for all attempts, so that no run holds up the next
      backoffLimit: 2
      template:
        metadata:
          labels: {app.kubernetes.io/name: {{ $name }}-backup} # with the nodes' label, their budget would count this pod
        spec:
          restartPolicy: Never # a failed pod keeps its log
          {{- with $backup.serviceAccount }}
          serviceAccountName: {{ quote . }}
          {{- end }}
          automountServiceAccountToken: false
          {{- include "dunlin.pod" . | nindent 10 }}
          containers:
            - name: backup
              image: {{ .Values.image }} # the image of the nodes
              imagePullPolicy: IfNotPresent
              command: [/dunlin, backup, {{ quote $backup.target }}, --keep, "{{ int $backup.keep }}"]
              env:
                - {name: DUNLIN_URL, value: {{ include "dunlin.url" . | quote }}}
                {{- if $nodesCA }}
                - {name: DUNLIN_CA, value: /ca/nodes.crt}
                {{- end }}
                {{- if $backup.caSecret }}
                - {name: AWS_CA_BUNDLE, value: /ca/store.crt}
                {{- end }}
              # An admin's DUNLIN_TOKEN, and the AWS_* variables.
              envFrom:
                - secretRef: {name: {{ $backup.secret | default (print $name "-backup") | toYaml }}}
              resources: {{- toYaml $backup.resources | nindent 16 }}
              securityContext: {{- toYaml .Values.securityContext | nindent 16 }}
          {{- if or $nodesCA $backup.caSecret }}
              volumeMounts:
                - {name: ca, mountPath: /ca, readOnly: true}
          volumes:
            - name: ca
              projected:
                sources: # only the authorities: these Secrets may have private keys, too
                  {{- if $nodesCA }}
                  - secret: {name: {{ quote .Values.https.secret }}, items: [{key: ca.crt, path: nodes.crt}]}
                  {{- end }}
                  {{- with $backup.caSecret }}
                  - secret: {name: {{ quote . }}, items: [{key: ca.crt, path: store.crt}]}
                  {{- end }}
          {{- end }}
{{- end }}
