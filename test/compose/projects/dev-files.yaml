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
    depends_on:
      - db
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 8080:80
    container_name: files-app
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: files
    volumes:
      - db:/var/lib/mysql
    container_name: files-db
  cache:
    image: redis:7
    container_name: files-cache
  cron:
    image: example/files:${TAG:-2}
    entrypoint: /cron.sh
    volumes:
      - data:/var/www/html
    container_name: files-cron
volumes:
  data:
  db:
