version: "3.8"
services:
  files:
    image: example/files:${TAG:-2}
    tmpfs:
      - /tmp:exec
    volumes:
      - data:/var/www/html
    environment:
      DB_HOST: files-db
      CACHE_URL: redis://cache:6379/0
    hostname: files-{{.Task.Slot}}
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
    ports:
      - 8080:80
    networks:
      - edge
      - inner
    container_name: files-app
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: files
    volumes:
      - db:/var/lib/mysql
    networks:
      - inner
    container_name: files-db
  cache:
    image: redis:7
    networks:
      - inner
    container_name: files-cache
  cron:
    image: example/files:${TAG:-2}
    entrypoint: /cron.sh
    volumes:
      - data:/var/www/html
    networks:
      - inner
    container_name: files-cron
volumes:
  data:
    name: files-{{.Task.Slot}}
  db:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
