{{- $name := include "dunlin.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role # a node reads its own set, to tell a restart from a scale-down
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
rules:
  - {apiGroups: [apps], resources: [statefulsets], resourceNames: [{{ $name }}], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  labels: {app.kubernetes.io/name: {{ $name }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}} # in the namespace of this binding
