version: "3.8"
services:
  feeds:
    image: example/feeds:1.4
    healthcheck:
      test:
        - CMD
        - /feeds
        - -check
      interval: 1m
    volumes:
      - data:/feeds
    environment:
      - DB_HOST=feeds-db
    hostname: feeds-{{.Task.Slot}}
    deploy:
      placement:
        constraints:
          - node.labels.feeds == true
          - node.platform.arch == x86_64
      labels:
        - traefik.enable=true
        - traefik.http.routers.feeds.rule=Host(`feeds.example.com`)
        - traefik.http.services.feeds.loadbalancer.server.port=8080
    container_name: feeds-app
  db:
    image: postgres:16
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
        - -q
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
    container_name: feeds-db
  cron:
    image: example/feeds:1.4
    entrypoint: /cron.sh
    volumes:
      - data:/feeds
    container_name: feeds-cron
volumes:
  data:
    name: feeds-{{.Task.Slot}}
  db:
