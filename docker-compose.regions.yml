# Nine nodes in three regions: nyc on http://127.0.0.1:8001 to 8003, london on 8004 to 8006, tokyo on 8007 to 8009.
# Each region holds three copies of every key, and a request waits only for its own region.
#
#   docker compose -f docker-compose.regions.yml up --build -d
#   docker compose -f docker-compose.regions.yml kill -s KILL tokyo1 tokyo2 tokyo3
#
# The links between these regions are fast; "dunlin dev --lab --regions nyc,london,tokyo" has slow ones.
# With DUNLIN_PORT_PREFIX=900 in the environment the ports are 9001 to 9009.
# Works with Compose v2 and with docker-compose 1.29. "down" and "up" again keep the data; "down -v" deletes it.
x-node: &node
  # nyc1 builds it, once; see docker-compose.yml.
  image: dunlin:latest
  pull_policy: never
  restart: unless-stopped
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  # All nine are founders, so all three regions hold copies from the start.
  DUNLIN_SEEDS: nyc1@nyc1:8200,nyc2@nyc2:8200,nyc3@nyc3:8200,london1@london1:8200,london2@london2:8200,london3@london3:8200,tokyo1@tokyo1:8200,tokyo2@tokyo2:8200,tokyo3@tokyo3:8200
  DUNLIN_CLUSTER: ${DUNLIN_CLUSTER:-dunlin}
  DUNLIN_SECRET: ${DUNLIN_SECRET:-}
  DUNLIN_DURABILITY: ${DUNLIN_DURABILITY:-fsync}
  DUNLIN_LOOPBACK_HOSTS: ${DUNLIN_LOOPBACK_HOSTS:-on}
  DUNLIN_TRUSTED_HOSTS: private,${DUNLIN_TRUSTED_HOSTS:-}

services:
  nyc1:
    <<: *node
    build: .
    environment: {<<: *settings, DUNLIN_NAME: nyc1, DUNLIN_ADVERTISE: nyc1, DUNLIN_REGION: nyc}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}1:8000"]
    volumes: ["nyc1:/data"]
  nyc2:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: nyc2, DUNLIN_ADVERTISE: nyc2, DUNLIN_REGION: nyc}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}2:8000"]
    volumes: ["nyc2:/data"]
  nyc3:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: nyc3, DUNLIN_ADVERTISE: nyc3, DUNLIN_REGION: nyc}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}3:8000"]
    volumes: ["nyc3:/data"]
  london1:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: london1, DUNLIN_ADVERTISE: london1, DUNLIN_REGION: london}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}4:8000"]
    volumes: ["london1:/data"]
  london2:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: london2, DUNLIN_ADVERTISE: london2, DUNLIN_REGION: london}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}5:8000"]
    volumes: ["london2:/data"]
  london3:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: london3, DUNLIN_ADVERTISE: london3, DUNLIN_REGION: london}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}6:8000"]
    volumes: ["london3:/data"]
  tokyo1:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: tokyo1, DUNLIN_ADVERTISE: tokyo1, DUNLIN_REGION: tokyo}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}7:8000"]
    volumes: ["tokyo1:/data"]
  tokyo2:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: tokyo2, DUNLIN_ADVERTISE: tokyo2, DUNLIN_REGION: tokyo}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}8:8000"]
    volumes: ["tokyo2:/data"]
  tokyo3:
    <<: *node
    environment: {<<: *settings, DUNLIN_NAME: tokyo3, DUNLIN_ADVERTISE: tokyo3, DUNLIN_REGION: tokyo}
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}9:8000"]
    volumes: ["tokyo3:/data"]

volumes:
  nyc1: {}
  nyc2: {}
  nyc3: {}
  london1: {}
  london2: {}
  london3: {}
  tokyo1: {}
  tokyo2: {}
  tokyo3: {}
