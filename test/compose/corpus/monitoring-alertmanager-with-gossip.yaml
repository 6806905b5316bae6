# verdict: accepted
services:
  alertmanager:
    image: prom/alertmanager:v0.27.0
    command: ["--cluster.listen-address=0.0.0.0:9094"]
    ports: ["9093:9093"]
    expose: ["9094"]
    deploy: {replicas: 3}
    secrets: [slack_url]
secrets: {slack_url: {external: true}}
