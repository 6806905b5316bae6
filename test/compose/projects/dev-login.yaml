version: "3.8"
services:
  login:
    image: example/login:${TAG:-2}
    command: server --proxy edge
    volumes:
      - data:/media
      - ./src:/app/src:cached
    environment:
      DB_HOST: db
      CACHE_URL: redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 9000:9000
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
  cache:
    image: redis:7
volumes:
  data:
  db:
