version: "3.8"
services:
  wiki:
    volumes:
      - data:/wiki/data
      - ./src:/app/src:cached
    environment:
      DB_HOST: db
    depends_on:
      db:
        condition: service_healthy
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 3000:3000
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
        - -q
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
volumes:
  data:
  db:
