apiVersion: v2
name: dunlin
description: A Dunlin cluster as a StatefulSet
# "make release" sets both to Dunlin's version.
version: 0.0.0
appVersion: 0.0.0
kubeVersion: ">=1.30.0-0"
