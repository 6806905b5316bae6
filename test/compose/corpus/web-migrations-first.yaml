# verdict: accepted
services:
  db:
    image: postgres:18
    healthcheck:
      test: ["CMD-SHELL", "pg_isready -U app"]
      interval: 5s
    volumes: [db:/var/lib/postgresql/data]
  migrate:
    image: example/app:2
    command: [migrate, up]
    restart: on-failure
    depends_on:
      db: {condition: service_healthy}
  web:
    image: example/app:2
    depends_on:
      db: {condition: service_healthy, restart: true}
      migrate: {condition: service_completed_successfully}
      mail: {condition: service_started, required: false}
    ports: ["80:8000"]
    deploy: {replicas: 3}
  mail:
    image: example/mail:1
    profiles: [debug]
volumes: {db: {}}
