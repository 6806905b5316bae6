# verdict: accepted
services:
  roach:
    image: cockroachdb/cockroach:v24.2.0
    command: start --insecure --join=roach
    ports: ["26257:26257", {target: 8080, mode: host}]
    deploy: {replicas: 3, update_config: {parallelism: 1, monitor: 30s}}
    x-healthcheck: {tcp: ":26257"}
