version: "3.8"
services:
  git:
    image: example/git:${TAG:-2}
    ports:
      - "2222:22"
      - 3000:3000
    volumes:
      - /etc/localtime:/etc/localtime:ro
      - data:/data
    environment:
      DB_HOST: git-db
    depends_on:
      db:
        condition: service_healthy
    networks:
      - edge
      - inner
    container_name: git-app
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
      - db:/var/lib/postgresql/data
    networks:
      - inner
    container_name: git-db
    restart: always
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: bridge
