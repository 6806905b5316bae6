x-app: &app
  image: orders-app
  build: ./app
  environment:
    DATABASE_URL: postgres://postgres:secret@db/postgres

services:
  web:
    <<: *app
    restart: unless-stopped
    ports:
      - ${PORT:-8080}:8000
    healthcheck:
      test: ["CMD", "curl", "-f", "http://localhost:8000/"]
      interval: 3s
      timeout: 10s
      start_period: 20s
    depends_on:
      migrate:
        condition: service_completed_successfully
    deploy:
      replicas: 2

  worker:
    <<: *app
    restart: unless-stopped
    command: python3 worker.py
    init: true
    depends_on: &database
      db:
        condition: service_healthy

  migrate:
    <<: *app
    restart: "no"
    command: python3 migrate.py
    depends_on: *database

  db:
    image: skein-test/postgres:1
    restart: unless-stopped
    environment:
      POSTGRES_PASSWORD: secret
    volumes:
      - db:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready -h localhost -U postgres
      interval: 5s
      start_period: 2m

volumes:
  db:
