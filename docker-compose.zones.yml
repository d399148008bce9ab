# Six nodes in three zones, on http://127.0.0.1:8001 to 8006, and nodes that join: a whole zone may fail.
#
#   docker compose -f docker-compose.zones.yml up --build -d
#   docker compose -f docker-compose.zones.yml up -d --scale joiner-b=2
#
# With DUNLIN_PORT_PREFIX=900 in the environment the ports are 9001 to 9006.
# Works with Compose v2 and with docker-compose 1.29. "down" and "up" again keep the data of n1 to n6; "down -v" deletes it.
x-node: &node
  # n1 builds it, once; see docker-compose.yml.
  image: dunlin:latest
  pull_policy: never
  restart: unless-stopped
  # Longer than the binary takes to finish its clients' requests and say goodbye to the others.
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

# A node that joins, or as many as "up -d --scale joiner-a=NUMBER" says; see docker-compose.yml.
x-joiner: &joiner
  <<: *node
  scale: 0
  ports: ["127.0.0.1::8000"]
  depends_on: [n1, n2, n3, n4, n5, n6]
  stop_grace_period: 150s # longer than DUNLIN_LEAVE_TIMEOUT

x-settings: &settings
  # All six are founders: each waits until it has heard the other five, once, when the cluster is born.
  DUNLIN_SEEDS: n1@n1:8200,n2@n2:8200,n3@n3:8200,n4@n4:8200,n5@n5:8200,n6@n6:8200
  DUNLIN_CLUSTER: ${DUNLIN_CLUSTER:-dunlin}
  DUNLIN_SECRET: ${DUNLIN_SECRET:-}
  DUNLIN_DURABILITY: ${DUNLIN_DURABILITY:-fsync}
  DUNLIN_LOOPBACK_HOSTS: ${DUNLIN_LOOPBACK_HOSTS:-on}
  DUNLIN_TRUSTED_HOSTS: private,${DUNLIN_TRUSTED_HOSTS:-}

x-joining: &joining
  <<: *settings
  DUNLIN_LEAVE_ON_STOP: "true"
  DUNLIN_LEAVE_TIMEOUT: 2m
  DUNLIN_LEAVE_ALONE_TIMEOUT: 5s

services:
  n1:
    <<: *node
    build: .
    environment: {<<: *settings, DUNLIN_NAME: n1, DUNLIN_ADVERTISE: n1, DUNLIN_ZONE: a}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}1:8000"]
    volumes: ["zones-n1:/data"]
  n2:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n2, DUNLIN_ADVERTISE: n2, DUNLIN_ZONE: b}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}2:8000"]
    volumes: ["zones-n2:/data"]
  n3:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n3, DUNLIN_ADVERTISE: n3, DUNLIN_ZONE: c}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}3:8000"]
    volumes: ["zones-n3:/data"]
  n4:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n4, DUNLIN_ADVERTISE: n4, DUNLIN_ZONE: a}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}4:8000"]
    volumes: ["zones-n4:/data"]
  n5:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n5, DUNLIN_ADVERTISE: n5, DUNLIN_ZONE: b}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}5:8000"]
    volumes: ["zones-n5:/data"]
  n6:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: n6, DUNLIN_ADVERTISE: n6, DUNLIN_ZONE: c}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}6:8000"]
    volumes: ["zones-n6:/data"]
  joiner-a:
    <<: *joiner
    environment: {<<: *joining, DUNLIN_ZONE: a}
  joiner-b:
    <<: *joiner
    environment: {<<: *joining, DUNLIN_ZONE: b}
  joiner-c:
    <<: *joiner
    environment: {<<: *joining, DUNLIN_ZONE: c}

# Not those of docker-compose.yml, which is the same project in the same directory.
volumes:
  zones-n1: {}
  zones-n2: {}
  zones-n3: {}
  zones-n4: {}
  zones-n5: {}
  zones-n6: {}
