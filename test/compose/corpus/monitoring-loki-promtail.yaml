# verdict: accepted
services:
  loki:
    image: grafana/loki:3.1.0
    ports: ["3100:3100"]
    command: -config.file=/etc/loki/local-config.yaml
    networks: [loki]
  promtail:
    image: grafana/promtail:3.1.0
    volumes: [/var/log:/var/log]
    networks: [loki]
networks: {loki: {}}
