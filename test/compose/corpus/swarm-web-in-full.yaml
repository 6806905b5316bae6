# verdict: accepted
version: "3.8"
services:
  web:
    image: registry.example.com/web:1.4.2
    ports: ["8080"]
    environment: {MESSAGE: hello}
    healthcheck:
      test: ["CMD", "wget", "-qO-", "http://localhost:8080/healthz"]
      interval: 5s
      timeout: 2s
      retries: 3
      start_period: 10s
    deploy:
      replicas: 3
      update_config: {parallelism: 1, order: start-first, monitor: 10s, failure_action: rollback}
      restart_policy: {condition: any}
      resources:
        reservations: {cpus: "0.25", memory: 128M}
        limits: {cpus: "1.0", memory: 256M}
