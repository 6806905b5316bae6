version: "3.8"
services:
  documents:
    image: example/documents:${TAG:-2}
    volumes:
      - data:/documents
    environment:
      DB_HOST: db
      CACHE_URL: redis://cache:6379/0
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
    ports:
      - 8000:8000
    networks:
      - edge
      - inner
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
    networks:
      - inner
  cache:
    image: redis:7
    networks:
      - inner
  worker:
    image: example/documents:${TAG:-2}
    command:
      - work
      - --server
      - documents:8000
    deploy:
      replicas: 3
    networks:
      - inner
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
