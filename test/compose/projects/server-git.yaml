services:
  git:
    image: example/git:1.4
    ports:
      - "2222:22"
      - 3000:3000
    volumes:
      - /etc/localtime:/etc/localtime:ro
      - ${STORAGE:-/srv}/git/data:/data
    environment:
      - DB_HOST=git-db
    depends_on:
      db:
        condition: service_healthy
    container_name: git-app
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
      - ${STORAGE:-/srv}/git/db:/var/lib/postgresql/data
    container_name: git-db
    restart: unless-stopped
