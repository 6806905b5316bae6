version: "3.8"
services:
  wiki:
    image: example/wiki:1.4
    volumes:
      - ${STORAGE:-/srv}/wiki/data:/wiki/data
      - ./wiki.yml:/etc/wiki.d/wiki.yml:ro
    environment:
      DB_HOST: wiki-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 3000:3000
    container_name: wiki-app
    restart: always
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
        - -q
      interval: 10s
    volumes:
      - ${STORAGE:-/srv}/wiki/db:/var/lib/postgresql/data
    container_name: wiki-db
    restart: always
