services:
  invoices:
    image: example/invoices:1.4
    volumes:
      - ${STORAGE:-/srv}/invoices/data:/var/invoices
      - ./vhost.conf:/etc/invoices.d/vhost.conf:ro
    environment:
      DB_HOST: invoices-db
    depends_on:
      - db
    ports:
      - 8080:80
    container_name: invoices-app
    restart: unless-stopped
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: invoices
    volumes:
      - ${STORAGE:-/srv}/invoices/db:/var/lib/mysql
    container_name: invoices-db
    restart: unless-stopped
  cron:
    image: example/invoices:1.4
    entrypoint: /cron.sh
    volumes:
      - ${STORAGE:-/srv}/invoices/data:/var/invoices
    container_name: invoices-cron
    restart: unless-stopped
