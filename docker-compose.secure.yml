# Three nodes that clients reach only by HTTPS and with a token, on https://127.0.0.1:8001, 8002 and 8003.
#
#   docker compose -f docker-compose.secure.yml up --build -d
#   docker compose -f docker-compose.secure.yml exec n1 /dunlin user add ada --admin    # prints her token
#   docker compose -f docker-compose.secure.yml cp n1:/keys/ca.crt .                    # clients trust this authority
#
# With DUNLIN_PORT_PREFIX=900 in the environment the ports are 9001, 9002 and 9003.
# Works with Compose v2 and with docker-compose 1.29. "down" and "up" again keep data and keys; "down -v" deletes both.
x-node: &node
  # keys builds it, once; see docker-compose.yml.
  image: dunlin:latest
  pull_policy: never
  restart: unless-stopped
  # Longer than the binary takes to finish its clients' requests and say goodbye to the others.
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  depends_on: {keys: {condition: service_completed_successfully}}

x-settings: &settings
  DUNLIN_SEEDS: n1@n1:8200,n2@n2:8200,n3@n3:8200
  DUNLIN_CLUSTER: ${DUNLIN_CLUSTER:-dunlin}
  DUNLIN_DURABILITY: ${DUNLIN_DURABILITY:-fsync}
  DUNLIN_ACCESS: required
  DUNLIN_SECRET_FILE: /keys/secret
  DUNLIN_HTTPS: :8443
  DUNLIN_TLS_CERT: /keys/node.crt
  DUNLIN_TLS_KEY: /keys/node.key
  # Without TLS only within the container: for the health check, and for commands by "exec".
  DUNLIN_HTTP: 127.0.0.1:8000

services:
  # Makes secret, authority and certificate, and ends. Each "up" makes a new certificate, which running nodes take.
  keys:
    image: dunlin:latest
    build: .
    pull_policy: never
    command: [cert, /data, --node-dir, /keys, --hosts, "localhost,127.0.0.1,n1,n2,n3"]
    network_mode: none
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck: {disable: true}
    volumes: ["keys:/data", "node-keys:/keys"]
  n1:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n1, DUNLIN_ADVERTISE: n1}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}1:8443"]
    volumes: ["secure-n1:/data", "node-keys:/keys:ro"]
  n2:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n2, DUNLIN_ADVERTISE: n2}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}2:8443"]
    volumes: ["secure-n2:/data", "node-keys:/keys:ro"]
  n3:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n3, DUNLIN_ADVERTISE: n3}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}3:8443"]
    volumes: ["secure-n3:/data", "node-keys:/keys:ro"]

volumes:
  # With ca.key, which no node may read.
  keys: {}
  node-keys: {}
  # Not those of docker-compose.yml, which is the same project in the same directory.
  secure-n1: {}
  secure-n2: {}
  secure-n3: {}
