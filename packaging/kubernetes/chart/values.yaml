# NAME below is the name of the StatefulSet and of the Service: RELEASE-dunlin, or RELEASE if that contains "dunlin".
# A name that Kubernetes would refuse is shortened, and gets a hash. "helm get notes RELEASE" shows the name.

# Required: the image that you have pushed, as REGISTRY/dunlin:TAG. Give each build a tag of its own.
image: ""
# Such as [{name: my-registry}].
imagePullSecrets: []

# 3 or more. Pods join and leave the cluster by themselves. 0 pauses the cluster, and keeps its data.
replicas: 3

# An existing Secret whose key "secret" has the nodes' shared secret. Its keys are files in /keys. Default: NAME.
secret: ""

# The volume of each pod. Kubernetes refuses to change these in an existing StatefulSet.
storage:
  # A node needs room for twice its data.
  size: 10Gi
  # Default: the default StorageClass.
  class: ""

# A node derives its memory budgets from the limit.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# More variables for the nodes, such as {DUNLIN_LOG_LEVEL: debug}. docs/configuration.md lists them.
# They may replace the chart's DUNLIN_ACCESS, DUNLIN_CLUSTER, DUNLIN_LOG_FORMAT, DUNLIN_REPLACE and DUNLIN_ZONE.
env: {}

# How long a stopping pod may wait until the others can spare it, or hand over its data: 1 to 86400.
# An hour moves about 56 GiB at the default rate. The pod's grace period is 60 s longer.
stopTimeoutSeconds: 3600

# true takes a pod out of the Service while it reaches no quorum. That also hides pods which could still serve some requests.
readinessQuorum: false

service:
  # ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  annotations: {}

https:
  # An existing Secret with tls.crt, tls.key and ca.crt. It turns on HTTPS, at port 8443 of the Service.
  secret: ""
  # A name in the certificate that leads to the Service. The backup and Prometheus use it. Default: NAME.
  host: ""
  # false if the Secret has no ca.crt, because a public authority has signed the certificate.
  ca: true
  # true takes plain HTTP, port 8000, out of the Service. The pods keep that port for their probes.
  only: false

backup:
  # s3://BUCKET/PATH. It turns on a CronJob.
  target: ""
  # An existing Secret with an admin's DUNLIN_TOKEN, and the AWS_* variables of docs/backup-s3.md. Default: NAME-backup.
  secret: ""
  # An existing Secret whose ca.crt is the authority of the store, if that is a private one.
  caSecret: ""
  # An existing ServiceAccount, if your cloud gives the right to write to the store through one.
  serviceAccount: ""
  # In UTC.
  schedule: "17 3 * * *"
  # The number of backups to keep.
  keep: 14
  # The limit for all attempts of one run.
  timeoutSeconds: 21600
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 1Gi}

metrics:
  # true adds a PodMonitor, which needs the Prometheus Operator. The series get the labels job="dunlin" and statefulset="NAME".
  podMonitor: false
  # An existing Secret whose key "token" has a user's token, without a newline. Default: NAME-metrics.
  secret: ""
  # The labels by which your Prometheus selects PodMonitors, such as {release: prometheus}.
  labels: {}

# ScheduleAnyway prefers to spread the pods over zones and machines. DoNotSchedule enforces that, and needs machines with zones.
spread: ScheduleAnyway

# For the nodes' pods.
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}

# For the nodes' pods and the backup's pods.
nodeSelector: {}
tolerations: []
# These two pass Pod Security "restricted". On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
