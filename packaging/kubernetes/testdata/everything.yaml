# Every value that adds something, written as people write them.
image: registry.invalid:5000/dunlin:1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
imagePullSecrets: [{name: pull}]
replicas: 6
secret: "007"
storage: {size: 1.5Ti, class: fast}
resources: {requests: {cpu: 2}, limits: {memory: 4000000000}}
env:
  DUNLIN_COMPRESSION: off
  DUNLIN_MAX_VALUE: 2000000
  AUTOMEMLIMIT: 0.5
  DUNLIN_REPLACE: false
  DUNLIN_ZONE: ""
  TEXT: "a, b: {\"c\"}\n# d"
  UNSET: null
stopTimeoutSeconds: 86400
readinessQuorum: true
service: {type: LoadBalancer, annotations: {internal: true}}
https: {secret: tls}
backup: {target: s3://bucket/path, caSecret: store, serviceAccount: writer, schedule: "@hourly", keep: 1000000}
metrics: {podMonitor: true, labels: {release: 1}}
spread: DoNotSchedule
affinity: {podAntiAffinity: {}}
priorityClassName: high
podAnnotations: {port: 8000}
podLabels: {build: 20270101}
nodeSelector: {ssd: true}
tolerations: [{operator: Exists}]
podSecurityContext: {runAsUser: null, fsGroup: 1000680000}
