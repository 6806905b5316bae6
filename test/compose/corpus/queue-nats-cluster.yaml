# verdict: accepted
services:
  nats-1: &nats
    image: nats:2.10
    command: --cluster_name NATS --cluster nats://0.0.0.0:6222 --routes=nats://nats-1:6222
    expose: ["4222", "6222"]
  nats-2: *nats
  nats-3:
    <<: *nats
    ports: ["8222:8222"]
