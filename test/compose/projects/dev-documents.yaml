services:
  documents:
    image: example/documents:${TAG:-2}
    volumes:
      - data:/documents
    environment:
      DB_HOST: db
      CACHE_URL: redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 8000:8000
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
  worker:
    image: example/documents:${TAG:-2}
    command:
      - work
      - --server
      - documents:8000
volumes:
  data:
  db:
