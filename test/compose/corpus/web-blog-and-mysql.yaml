# verdict: accepted
services:
  db:
    image: mysql:8.4
    restart: always
    environment:
      MYSQL_ROOT_PASSWORD: ${DB_ROOT:-change}
      MYSQL_DATABASE: blog
    volumes: ["db:/var/lib/mysql"]
    healthcheck:
      test: ["CMD", "mysqladmin", "ping", "-h", "localhost"]
      interval: 10s
      retries: 5
  blog:
    image: wordpress:6-php8.3-apache
    restart: always
    ports: ["8000:80"]
    environment:
      WORDPRESS_DB_HOST: db:3306
      WORDPRESS_DB_NAME: blog
    volumes: ["content:/var/www/html/wp-content"]
volumes:
  db:
  content:
