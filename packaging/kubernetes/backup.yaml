# A nightly backup to S3. docs/kubernetes.md has the steps: set the image and the path, create the secret "dunlin-backup", apply this file.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: dunlin-backup
  labels: {app.kubernetes.io/name: dunlin-backup}
spec:
  schedule: "17 3 * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 43200 # a run that was missed starts up to 12 hours late
  jobTemplate:
    spec:
      activeDeadlineSeconds: 21600 # 6 hours for all attempts, so that no run holds up the next
      backoffLimit: 2
      template:
        metadata:
          labels: {app.kubernetes.io/name: dunlin-backup} # not that of the nodes: their services and their budget would select this pod
        spec:
          restartPolicy: Never # a failed pod keeps its log
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: backup
              image: registry.invalid/dunlin:VERSION # the image of the nodes
              imagePullPolicy: IfNotPresent
              command: [/dunlin, backup, "s3://BUCKET/dunlin", --keep, "14"]
              env:
                - {name: DUNLIN_URL, value: "http://dunlin:8000"}
              # An admin's DUNLIN_TOKEN, and the AWS_* variables. The nodes' secret would not do: commands use it only over HTTPS or on loopback.
              envFrom:
                - secretRef: {name: dunlin-backup}
              resources:
                requests: {cpu: 250m, memory: 1Gi}
                limits: {memory: 1Gi}
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: {drop: [ALL]}
