services:
  git:
    ports:
      - "2222:22"
      - 3000:3000
    volumes:
      - /etc/localtime:/etc/localtime:ro
      - ./data:/data
      - ./src:/app/src:cached
    environment:
      - DB_HOST=db
    depends_on:
      db:
        condition: service_healthy
    build: "."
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
      - ./db:/var/lib/postgresql/data
