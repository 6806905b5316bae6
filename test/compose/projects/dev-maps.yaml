services:
  maps:
    image: example/maps:${TAG:-2}
    healthcheck:
      test: wget -qO- localhost:8080 || exit 1
      start_period: 2m
    volumes:
      - ./data:/tiles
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
