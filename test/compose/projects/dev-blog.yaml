services:
  blog:
    image: example/blog:${TAG:-2}
    environment:
      - URL=https://blog.${DOMAIN:-example.com}
      - DB_HOST=db
    volumes:
      - data:/var/lib/blog
    depends_on:
      - db
    ports:
      - 2368:2368
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      - MARIADB_DATABASE=blog
    volumes:
      - db:/var/lib/mysql
volumes:
  data:
  db:
