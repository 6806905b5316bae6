version: "2"
services:
  php:
    image: example/gallery:fpm
    restart: always
  web:
    image: nginx:1
    ports: ["80:80"]
    volumes_from: ["php:ro"]
