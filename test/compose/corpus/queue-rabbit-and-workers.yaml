# verdict: accepted
services:
  rabbit:
    image: rabbitmq:3.13-management
    hostname: rabbit
    ports: ["15672:15672"]
    volumes: ["rabbit:/var/lib/rabbitmq"]
    healthcheck: {test: rabbitmq-diagnostics -q ping, interval: 30s, timeout: 10s}
    ulimits: {nofile: {soft: 65536, hard: 65536}}
  worker:
    image: example/worker:5
    environment: {AMQP_URL: amqp://rabbit}
    deploy:
      replicas: 4
      resources: {reservations: {cpus: "0.1"}}
volumes: {rabbit: {}}
