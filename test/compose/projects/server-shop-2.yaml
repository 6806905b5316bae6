services:
  shop:
    image: example/shop:${TAG:-2}
    working_dir: /app
    init: true
    volumes:
      - data:/app/uploads
    environment:
      DB_HOST: shop-db
      CACHE_URL: redis://cache:6379/0
    depends_on:
      - db
    ports:
      - 8000:8000
    container_name: shop-app
    restart: unless-stopped
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: shop
    volumes:
      - db:/var/lib/mysql
    container_name: shop-db
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: shop-cache
    restart: unless-stopped
  worker:
    image: example/shop:${TAG:-2}
    command:
      - work
      - --server
      - shop:8000
    container_name: shop-worker
    restart: unless-stopped
volumes:
  data:
  db:
