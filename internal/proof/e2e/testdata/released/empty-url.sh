#!/bin/bash
# Drops a bucket with an empty --url, and records which keys the node at the default port has afterwards.
# The caller gives this script a network of its own.
set -euo pipefail
export DUNLIN_URL=http://127.0.0.1:8000
ip link set lo up
dunlin serve --name n1 --data "$ROUND" --http 127.0.0.1:8000 --advertise 127.0.0.1 --min-free 64MiB 2>log &
trap 'kill $! && wait' EXIT
curl --silent --fail --retry 60 --retry-delay 1 --retry-all-errors "$DUNLIN_URL/readyz"
dunlin kv put orders ann 1
dunlin bucket rm orders --yes --url '' || echo refused >seen
dunlin kv ls orders >>seen
