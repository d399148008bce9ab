# A nightly backup to S3. docs/kubernetes.md has the steps: set the image and the path, create the secret "dunlin-backup", apply this file.
# "make manifests" generates this file from the chart.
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
      activeDeadlineSeconds: 21600 # for all attempts, so that no run holds up the next
      backoffLimit: 2
      template:
        metadata:
          labels: {app.kubernetes.io/name: dunlin-backup} # with the nodes' label, their budget would count this pod
        spec:
          restartPolicy: Never # a failed pod keeps its log
          automountServiceAccountToken: false
          enableServiceLinks: false # they would set variables such as DUNLIN_PORT
          securityContext:
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 65532
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: backup
              image: registry.invalid/dunlin:VERSION # the image of the nodes
              imagePullPolicy: IfNotPresent
              command: [/dunlin, backup, "s3://BUCKET/dunlin", --keep, "14"]
              env:
                - {name: DUNLIN_URL, value: "http://dunlin:8000"}
              # An admin's DUNLIN_TOKEN, and the AWS_* variables.
              envFrom:
                - secretRef: {name: dunlin-backup}
              resources:
                limits:
                  memory: 1Gi
                requests:
                  cpu: 250m
                  memory: 1Gi
              securityContext:
                allowPrivilegeEscalation: false
                capabilities:
                  drop:
                  - ALL
                readOnlyRootFilesystem: true
