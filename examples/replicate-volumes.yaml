name: shop
services:
  db:
    image: postgres:17
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-example}
    volumes: ["data:/var/lib/postgresql/data"]
volumes:
  data:
    x-copies: 2
