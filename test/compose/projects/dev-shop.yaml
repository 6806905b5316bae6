services:
  shop:
    image: example/shop:1.4
    working_dir: /app
    init: true
    volumes:
      - data:/app/uploads
    environment:
      - DB_HOST=db
      - CACHE_URL=redis://cache:6379/0
    depends_on:
      - db
    build: "."
    ports:
      - 8000:8000
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      - MARIADB_DATABASE=shop
    volumes:
      - db:/var/lib/mysql
  cache:
    image: redis:7
  worker:
    image: example/shop:1.4
    command:
      - work
      - --server
      - shop:8000
volumes:
  data:
  db:
