services:
  maps:
    image: example/maps:${TAG:-2}
    healthcheck:
      test: wget -qO- localhost:8080 || exit 1
      start_period: 2m
    volumes:
      - data:/tiles
    environment:
      - DB_HOST=maps-db
    depends_on:
      db:
        condition: service_healthy
    network_mode: host
    container_name: maps-app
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
      - db:/var/lib/postgresql/data
    container_name: maps-db
    restart: unless-stopped
volumes:
  data:
  db:
