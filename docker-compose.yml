# Three nodes on http://127.0.0.1:8001, 8002 and 8003, and as many that join as you like: "--scale joiner=2" behind "up -d".
# With DUNLIN_PORT_PREFIX=900 in the environment the ports are 9001, 9002 and 9003.
# Works with "docker compose up --build" and with docker-compose 1.29. "down" and "up" again keep the data of n1 to n3;
# "down -v" deletes it. docker-compose.zones.yml has six nodes in three zones, docker-compose.regions.yml nine in three regions.
x-node: &node
  # n1 builds it, once: three builds of one name would be three images, and Compose v2 would then recreate all
  # containers at the next "up". Never from a registry: a stranger could own the name there.
  image: dunlin:latest
  pull_policy: never
  restart: unless-stopped
  # Longer than the binary takes to finish its clients' requests and say goodbye to the others.
  stop_grace_period: 20s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-settings: &settings
  # All three are founders: each waits until it has heard the other two, once, when the cluster is born.
  DUNLIN_SEEDS: n1@n1:8200,n2@n2:8200,n3@n3:8200
  DUNLIN_CLUSTER: ${DUNLIN_CLUSTER:-dunlin}
  DUNLIN_SECRET: ${DUNLIN_SECRET:-}
  DUNLIN_DURABILITY: ${DUNLIN_DURABILITY:-fsync}
  # Against DNS rebinding. Containers may call n1:8000; if a proxy passes on a public name, put that in DUNLIN_TRUSTED_HOSTS.
  DUNLIN_LOOPBACK_HOSTS: ${DUNLIN_LOOPBACK_HOSTS:-on}
  DUNLIN_TRUSTED_HOSTS: private,${DUNLIN_TRUSTED_HOSTS:-}

services:
  n1:
    <<: *node
    build: .
    environment:
      <<: *settings
      DUNLIN_NAME: n1
      DUNLIN_ADVERTISE: n1
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}1:8000"]
    volumes: ["n1:/data"]
  n2:
    <<: *node
    environment:
      <<: *settings
      DUNLIN_NAME: n2
      DUNLIN_ADVERTISE: n2
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}2:8000"]
    volumes: ["n2:/data"]
  n3:
    <<: *node
    environment:
      <<: *settings
      DUNLIN_NAME: n3
      DUNLIN_ADVERTISE: n3
    ports: ["127.0.0.1:${DUNLIN_PORT_PREFIX:-800}3:8000"]
    volumes: ["n3:/data"]
  # A node that joins, or as many as "up -d --scale joiner=NUMBER" says. Its name is its container's, its port is free
  # ("docker compose port joiner 8000"), its volume has no name. Stopped, it leaves first, and "down" stops it before those
  # that it hands over to; once it has left, container and volume are of no more use.
  joiner:
    <<: *node
    scale: 0
    depends_on: [n1, n2, n3]
    stop_grace_period: 150s # longer than DUNLIN_LEAVE_TIMEOUT
    environment:
      <<: *settings
      DUNLIN_LEAVE_ON_STOP: "true"
      DUNLIN_LEAVE_TIMEOUT: 2m
      # To recreate containers, Compose stops n1 to n3 first, and starts them only after the joiners have ended.
      DUNLIN_LEAVE_ALONE_TIMEOUT: 5s
    ports: ["127.0.0.1::8000"]

volumes:
  n1: {}
  n2: {}
  n3: {}
