services:
  shop:
    image: example/shop:1.4
    working_dir: /app
    init: true
    volumes:
      - ${STORAGE:-/srv}/shop/data:/app/uploads
    environment:
      - DB_HOST=db
      - CACHE_URL=redis://cache:6379/0
    depends_on:
      - db
    ports:
      - 8000:8000
    networks:
      - inner
    restart: unless-stopped
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      - MARIADB_DATABASE=shop
    volumes:
      - ${STORAGE:-/srv}/shop/db:/var/lib/mysql
    networks:
      - inner
    restart: unless-stopped
  cache:
    image: redis:7
    networks:
      - inner
    restart: unless-stopped
  worker:
    image: example/shop:1.4
    command:
      - work
      - --server
      - shop:8000
    networks:
      - inner
    restart: unless-stopped
networks:
  inner:
    driver: bridge
