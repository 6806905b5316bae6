services:
  blog:
    image: example/blog:${TAG:-2}
    environment:
      URL: https://blog.${DOMAIN:-example.com}
      DB_HOST: blog-db
    volumes:
      - data:/var/lib/blog
    depends_on:
      - db
    ports:
      - 2368:2368
    container_name: blog-app
    restart: unless-stopped
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      MARIADB_DATABASE: blog
    volumes:
      - db:/var/lib/mysql
    container_name: blog-db
    restart: unless-stopped
volumes:
  data:
  db:
