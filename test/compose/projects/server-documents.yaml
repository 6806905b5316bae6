services:
  documents:
    image: example/documents:${TAG:-2}
    volumes:
      - data:/documents
    environment:
      DB_HOST: documents-db
      CACHE_URL: redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8000:8000
    container_name: documents-app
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
      - db:/var/lib/postgresql/data
    container_name: documents-db
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: documents-cache
    restart: unless-stopped
  worker:
    image: example/documents:${TAG:-2}
    command:
      - work
      - --server
      - documents:8000
    container_name: documents-worker
    restart: unless-stopped
volumes:
  data:
  db:
