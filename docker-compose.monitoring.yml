# The three nodes of docker-compose.yml, with Prometheus on http://127.0.0.1:9090 and Grafana on http://127.0.0.1:3000.
#
#   docker compose -f docker-compose.monitoring.yml up --build -d
#
# Grafana shows the dashboard without a login. To change it, log in as admin with the password admin, or GRAFANA_PASSWORD.
# PROMETHEUS_PORT and GRAFANA_PORT choose other ports. Works with Compose v2 and with docker-compose 1.29.
x-locked: &locked
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  n1: {extends: {file: docker-compose.yml, service: n1}}
  n2: {extends: {file: docker-compose.yml, service: n2}}
  n3: {extends: {file: docker-compose.yml, service: n3}}
  # Writes the files for Prometheus and Grafana, and ends.
  files:
    <<: *locked
    image: dunlin:latest
    pull_policy: never
    depends_on: [n1] # which builds the image
    command: [monitoring, /data, --nodes, "n1:8000,n2:8000,n3:8000", --prometheus, "http://prometheus:9090"]
    network_mode: none
    read_only: true
    healthcheck: {disable: true}
    volumes: ["monitoring:/data"]
  prometheus:
    <<: *locked
    image: prom/prometheus:v3.5.0
    restart: unless-stopped
    depends_on: {files: {condition: service_completed_successfully}}
    command: [--config.file=/data/prometheus.yml, --storage.tsdb.path=/prometheus]
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    volumes: ["monitoring:/data:ro", "prometheus:/prometheus"]
  grafana:
    <<: *locked
    image: grafana/grafana:12.1.0
    restart: unless-stopped
    depends_on: {files: {condition: service_completed_successfully}}
    environment:
      GF_PATHS_PROVISIONING: /data/grafana/provisioning
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /data/grafana/dashboards/dunlin.json
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-admin}
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    volumes: ["monitoring:/data:ro", "grafana:/var/lib/grafana"]

volumes:
  n1: {}
  n2: {}
  n3: {}
  monitoring: {}
  prometheus: {}
  grafana: {}
