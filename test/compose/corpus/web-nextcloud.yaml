# verdict: accepted
services:
  db:
    image: mariadb:11
    restart: always
    command: --transaction-isolation=READ-COMMITTED --log-bin=binlog --binlog-format=ROW
    volumes: [db:/var/lib/mysql]
    environment: {MARIADB_RANDOM_ROOT_PASSWORD: "1", MARIADB_DATABASE: nextcloud}
  redis:
    image: redis:7-alpine
    restart: always
  app:
    image: nextcloud:30
    restart: always
    ports: ["8080:80"]
    volumes: [html:/var/www/html]
    environment: {MYSQL_HOST: db, REDIS_HOST: redis}
  cron:
    image: nextcloud:30
    restart: always
    entrypoint: /cron.sh
    volumes: [html:/var/www/html]
volumes: {db: {}, html: {}}
