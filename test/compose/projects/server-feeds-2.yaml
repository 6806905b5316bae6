version: "3.8"
services:
  feeds:
    image: example/feeds:${TAG:-2}
    healthcheck:
      test:
        - CMD
        - /feeds
        - -check
      interval: 1m
    volumes:
      - data:/feeds
    environment:
      DB_HOST: feeds-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8080:8080
    container_name: feeds-app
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
      - db:/var/lib/postgresql/data
    container_name: feeds-db
    restart: always
  cron:
    image: example/feeds:${TAG:-2}
    entrypoint: /cron.sh
    volumes:
      - data:/feeds
    container_name: feeds-cron
    restart: always
volumes:
  data:
    driver: local
    driver_opts:
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/data
  db:
    driver: local
    driver_opts:
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/db
