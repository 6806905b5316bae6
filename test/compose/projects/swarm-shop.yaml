version: "3.8"
services:
  shop:
    image: example/shop:1.4
    working_dir: /app
    init: true
    volumes:
      - data:/app/uploads
    environment:
      - DB_HOST=db
      - CACHE_URL=redis://cache:6379/0
    configs:
      - source: settings
        target: /etc/settings.py
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
      labels:
        - traefik.enable=true
        - traefik.http.routers.shop.rule=Host(`shop.example.com`)
        - traefik.http.services.shop.loadbalancer.server.port=8000
    networks:
      - inner
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      - MARIADB_DATABASE=shop
    volumes:
      - db:/var/lib/mysql
    networks:
      - inner
  cache:
    image: redis:7
    networks:
      - inner
  worker:
    image: example/shop:1.4
    command:
      - work
      - --server
      - shop:8000
    deploy:
      replicas: 3
    networks:
      - inner
volumes:
  data:
  db:
configs:
  settings:
    file: ./settings.py
    labels:
      team: ops
networks:
  inner:
    driver: overlay
    attachable: true
