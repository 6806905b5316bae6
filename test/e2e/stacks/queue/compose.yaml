x-python: &python
  image: skein-test/python:1
  working_dir: /app
  volumes:
    - ./app:/app:ro
  environment:
    RQ_REDIS_URL: redis://broker
  links:
    - redis:broker
  depends_on:
    redis:
      condition: service_healthy

services:
  api:
    <<: *python
    command: gunicorn --bind :8000 api:app
    ports:
      - "8000:8000"

  worker:
    <<: *python
    command: rq worker
    stop_grace_period: 1m
    post_start:
      - command: python3 roll.py came
    pre_stop:
      - command: python3 roll.py left
    deploy:
      replicas: ${WORKERS:-1}
      resources:
        limits: { cpus: "0.5", memory: 128M, pids: 50 }

  redis:
    image: skein-test/redis:1
    command: redis-server --protected-mode no --appendonly yes
    sysctls:
      net.core.somaxconn: 1024
    volumes:
      - redis:/data
    healthcheck:
      test: ["CMD", "redis-cli", "ping"]
      interval: 5s

volumes:
  redis:
