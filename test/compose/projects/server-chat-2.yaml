services:
  chat:
    image: example/chat:${TAG:-2}
    read_only: true
    tmpfs: /tmp
    pids_limit: 200
    volumes:
      - ./data:/chat/data:Z
      - ./chat.toml:/etc/chat.d/chat.toml:ro
    environment:
      - DB_HOST=chat-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8065:8065
    networks:
      - edge
      - inner
    container_name: chat-app
    restart: unless-stopped
  db:
    image: postgres:16
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
      interval: 10s
    volumes:
      - ./db:/var/lib/postgresql/data:Z
    networks:
      - inner
    container_name: chat-db
    restart: unless-stopped
networks:
  edge:
    external: true
  inner:
    internal: true
