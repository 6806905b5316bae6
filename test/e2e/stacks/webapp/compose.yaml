x-app: &app
  build:
    context: ./app
    target: production
    args:
      RELEASE: ${RELEASE}
  secrets:
    - db-password

services:
  proxy:
    build: proxy
    ports:
      - 80:80
    depends_on:
      - app

  app:
    <<: *app
    read_only: true
    tmpfs: /tmp
    healthcheck:
      test: ["CMD", "curl", "-f", "http://localhost:8000/links"]
      interval: 5s
      start_period: 1m
    depends_on:
      migrate:
        condition: service_completed_successfully
    deploy:
      replicas: 3

  migrate:
    <<: *app
    command: python3 -m flask migrate
    restart: "no"
    depends_on:
      db:
        condition: service_healthy

  db:
    image: skein-test/postgres:1
    environment:
      POSTGRES_PASSWORD_FILE: /run/secrets/db-password
    secrets:
      - db-password
    volumes:
      - db-data:/var/lib/postgresql/data
    expose:
      - 5432
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -h localhost -U postgres"]
      interval: 5s
      start_period: 2m

volumes:
  db-data:

secrets:
  db-password:
    file: db/password.txt
