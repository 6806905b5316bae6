services:
  photos:
    image: example/photos:1.4
    devices:
      - /dev/dri:/dev/dri
    shm_size: 128mb
    volumes:
      - ${STORAGE:-/srv}/photos/data:/upload
    environment:
      DB_HOST: photos-db
      CACHE_URL: redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 2283:2283
    container_name: photos-app
    restart: unless-stopped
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
      - ${STORAGE:-/srv}/photos/db:/var/lib/postgresql/data
    container_name: photos-db
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: photos-cache
    restart: unless-stopped
  worker:
    image: example/photos:1.4
    command:
      - work
      - --server
      - photos:2283
    container_name: photos-worker
    restart: unless-stopped
