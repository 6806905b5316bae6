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
    ports:
      - 8080:80
    container_name: files-app
    restart: unless-stopped
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: files
    volumes:
      - db:/var/lib/mysql
    container_name: files-db
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: files-cache
    restart: unless-stopped
  cron:
    image: example/files:${TAG:-2}
    entrypoint: /cron.sh
    volumes:
      - data:/var/www/html
    container_name: files-cron
    restart: unless-stopped
volumes:
  data:
  db:
