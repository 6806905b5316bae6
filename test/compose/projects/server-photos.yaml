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
      - KEY_FILE=/run/secrets/key
    depends_on:
      db:
        condition: service_healthy
    secrets:
      - key
    ports:
      - 2283:2283
    networks:
      - edge
      - inner
    container_name: photos-app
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
    networks:
      - inner
    container_name: photos-db
    restart: unless-stopped
  cache:
    image: redis:7
    networks:
      - inner
    container_name: photos-cache
    restart: unless-stopped
  worker:
    image: example/photos:${TAG:-2}
    command:
      - work
      - --server
      - photos:2283
    networks:
      - inner
    container_name: photos-worker
    restart: unless-stopped
volumes:
  data:
  db:
secrets:
  key:
    file: ./key.txt
networks:
  edge:
    external: true
  inner:
    driver: bridge
