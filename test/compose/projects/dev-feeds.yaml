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
      - ./data:/feeds
      - ./src:/app/src:cached
    environment:
      - DB_HOST=db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8080:8080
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
      - ./db:/var/lib/postgresql/data
  cron:
    image: example/feeds:1.4
    entrypoint: /cron.sh
    volumes:
      - ./data:/feeds
