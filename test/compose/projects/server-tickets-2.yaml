services:
  tickets:
    image: example/tickets:1.4
    entrypoint:
      - /bin/sh
      - -c
      - exec serve --name "$$HOSTNAME"
    volumes:
      - ${STORAGE:-/srv}/tickets/data:/storage
    environment:
      - DB_HOST=tickets-db
      - CACHE_URL=redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    links:
      - cache:redis
    ports:
      - 8080:8080
    container_name: tickets-app
    restart: unless-stopped
  db:
    image: postgres:16
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
      interval: 10s
    volumes:
      - ${STORAGE:-/srv}/tickets/db:/var/lib/postgresql/data
    container_name: tickets-db
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: tickets-cache
    restart: unless-stopped
  cron:
    image: example/tickets:1.4
    entrypoint: /cron.sh
    volumes:
      - ${STORAGE:-/srv}/tickets/data:/storage
    container_name: tickets-cron
    restart: unless-stopped
