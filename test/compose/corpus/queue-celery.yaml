# verdict: accepted
x-celery: &celery
  image: example/celery:1.2
  environment:
    BROKER: redis://redis:6379/0
  stop_signal: SIGINT
  stop_grace_period: 2m
services:
  redis: {image: "redis:7"}
  worker: {<<: *celery, command: celery -A app worker -c 4, deploy: {replicas: 2}}
  beat: {<<: *celery, command: celery -A app beat}
  flower: {<<: *celery, command: celery -A app flower, ports: ["5555:5555"], profiles: [debug]}
