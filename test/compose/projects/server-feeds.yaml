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
      - ${STORAGE:-/srv}/feeds/data:/feeds
    environment:
      - DB_HOST=feeds-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8080:8080
    container_name: feeds-app
    restart: unless-stopped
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
      - ${STORAGE:-/srv}/feeds/db:/var/lib/postgresql/data
    container_name: feeds-db
    restart: unless-stopped
  cron:
    image: example/feeds:1.4
    entrypoint: /cron.sh
    volumes:
      - ${STORAGE:-/srv}/feeds/data:/feeds
    container_name: feeds-cron
    restart: unless-stopped
