services:
  login:
    image: example/login:${TAG:-2}
    command: server --proxy edge
    volumes:
      - data:/media
    environment:
      - DB_HOST=login-db
      - CACHE_URL=redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 9000:9000
    container_name: login-app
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
      - db:/var/lib/postgresql/data
    container_name: login-db
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: login-cache
    restart: unless-stopped
volumes:
  data:
  db:
