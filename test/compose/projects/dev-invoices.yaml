services:
  invoices:
    image: example/invoices:1.4
    volumes:
      - data:/var/invoices
    environment:
      DB_HOST: db
    depends_on:
      - db
    ports:
      - 8080:80
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: invoices
    volumes:
      - db:/var/lib/mysql
  cron:
    image: example/invoices:1.4
    entrypoint: /cron.sh
    volumes:
      - data:/var/invoices
volumes:
  data:
  db:
