services:
  photos:
    image: example/photos:${TAG:-2}
    devices:
      - /dev/dri:/dev/dri
    shm_size: 128mb
    volumes:
      - data:/upload
    environment:
      - DB_HOST=photos-db
      - CACHE_URL=redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    build: "."
    ports:
      - 2283:2283
    container_name: photos-app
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
    container_name: photos-db
  cache:
    image: redis:7
    container_name: photos-cache
  worker:
    image: example/photos:${TAG:-2}
    command:
      - work
      - --server
      - photos:2283
    container_name: photos-worker
volumes:
  data:
  db:
