version: "3.8"
services:
  chat:
    image: example/chat:1.4
    read_only: true
    tmpfs: /tmp
    pids_limit: 200
    volumes:
      - ${STORAGE:-/srv}/chat/data:/chat/data
    environment:
      DB_HOST: chat-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 127.0.0.1:8065:8065
    networks:
      - inner
    container_name: chat-app
    restart: always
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
      - ${STORAGE:-/srv}/chat/db:/var/lib/postgresql/data
    networks:
      - inner
    container_name: chat-db
    restart: always
networks:
  inner:
    driver: bridge
