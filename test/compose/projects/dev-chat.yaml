version: "3.8"
services:
  chat:
    image: example/chat:1.4
    read_only: true
    tmpfs: /tmp
    pids_limit: 200
    volumes:
      - data:/chat/data
    environment:
      DB_HOST: db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8065:8065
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
volumes:
  data:
  db:
