version: "3.8"
services:
  invoices:
    image: example/invoices:1.4
    volumes:
      - data:/var/invoices
    environment:
      DB_HOST: db
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
    ports:
      - target: 80
        published: 80
        mode: host
    networks:
      - inner
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: invoices
    volumes:
      - db:/var/lib/mysql
    networks:
      - inner
  cron:
    image: example/invoices:1.4
    entrypoint: /cron.sh
    volumes:
      - data:/var/invoices
    networks:
      - inner
volumes:
  data:
  db:
networks:
  inner:
    driver: overlay
    attachable: true
