version: "3.9"

services:
  wordpress:
    image: skein-test/wordpress:1
    container_name: blog
    restart: unless-stopped
    ports:
      - "80:80"
    environment:
      WORDPRESS_DB_HOST: blog-db:3306
      WORDPRESS_DB_NAME: ${DB_NAME}
      WORDPRESS_DB_USER: ${DB_USER}
      WORDPRESS_DB_PASSWORD: ${DB_PASSWORD:?}
    volumes:
      - ./uploads.ini:/usr/local/etc/php/conf.d/uploads.ini
      - ./uploads:/var/www/html/wp-content/uploads
    depends_on:
      db:
        condition: service_healthy
    networks: [frontend, backend]

  db:
    image: skein-test/mariadb:1
    container_name: blog-db
    restart: unless-stopped
    command: --character-set-server=utf8mb4
    environment:
      - MARIADB_DATABASE=${DB_NAME}
      - MARIADB_USER=${DB_USER}
      - MARIADB_PASSWORD=${DB_PASSWORD:?}
      - MARIADB_RANDOM_ROOT_PASSWORD=yes
    volumes:
      - db_data:/var/lib/mysql
    healthcheck:
      test: ["CMD", "healthcheck.sh", "--connect", "--innodb_initialized"]
      interval: 5s
      start_period: 2m
    networks: [backend]

volumes:
  db_data:
    driver: local

networks:
  frontend:
    driver: bridge
  backend:
    internal: true
