version: "3.8"
services:
  tickets:
    image: example/tickets:${TAG:-2}
    entrypoint:
      - /bin/sh
      - -c
      - exec serve --name "$$HOSTNAME"
    volumes:
      - data:/storage
    environment:
      DB_HOST: db
      CACHE_URL: redis://cache:6379/0
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
      labels:
        - traefik.enable=true
        - traefik.http.routers.tickets.rule=Host(`tickets.example.com`)
        - traefik.http.services.tickets.loadbalancer.server.port=8080
    networks:
      - edge
      - inner
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
    networks:
      - inner
  cache:
    image: redis:7
    networks:
      - inner
  cron:
    image: example/tickets:${TAG:-2}
    entrypoint: /cron.sh
    volumes:
      - data:/storage
    networks:
      - inner
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
