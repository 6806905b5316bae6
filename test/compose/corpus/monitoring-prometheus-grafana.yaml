# verdict: accepted
services:
  prometheus:
    image: prom/prometheus:v2.54.0
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.retention.time=15d
    volumes: [/etc/prometheus:/etc/prometheus:ro, prometheus:/prometheus]
    ports: ["9090:9090"]
    user: "65534"
  grafana:
    image: grafana/grafana:11.1.0
    environment: [GF_SECURITY_ADMIN_USER=admin, "GF_USERS_ALLOW_SIGN_UP=false"]
    volumes: [grafana:/var/lib/grafana]
    ports: ["3000:3000"]
volumes: {prometheus: {}, grafana: {}}
