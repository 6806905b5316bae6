x-redis: &redis
  image: skein-test/redis:1
  restart: unless-stopped
  healthcheck:
    test: ["CMD", "redis-cli", "ping"]
    interval: 10s
    timeout: 10s

x-replica: &replica
  <<: *redis
  command: redis-server --protected-mode no --appendonly yes --replicaof redis-master 6379
  depends_on:
    - redis-master

services:
  redis-master:
    <<: *redis
    command: redis-server --protected-mode no --appendonly yes
    volumes:
      - master:/data

  redis-replica-1:
    <<: *replica
    volumes:
      - replica-1:/data

  redis-replica-2:
    <<: *replica
    volumes:
      - replica-2:/data

  sentinel:
    image: skein-test/redis:1
    restart: unless-stopped
    # Sentinel keeps its state in its configuration file, so each one needs its own copy.
    command: sh -c 'cp -n /etc/redis/sentinel.conf /data/ && exec redis-server /data/sentinel.conf --sentinel'
    volumes:
      - ./sentinel.conf:/etc/redis/sentinel.conf:ro
    depends_on:
      redis-master:
        condition: service_healthy
    deploy:
      replicas: 3

volumes:
  master:
  replica-1:
  replica-2:
