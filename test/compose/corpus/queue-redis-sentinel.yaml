# verdict: accepted
services:
  master:
    image: redis:7
    command: redis-server --appendonly yes
    volumes: [data:/data]
    sysctls: ["net.core.somaxconn=511"]
  sentinel:
    image: redis:7
    command: ["sh", "-c", "redis-sentinel /etc/sentinel.conf"]
    deploy: {replicas: 3, placement: {max_replicas_per_node: 1}}
volumes: {data: }
