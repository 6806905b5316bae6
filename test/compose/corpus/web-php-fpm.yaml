# verdict: accepted
services:
  nginx:
    image: nginx:1.27
    ports: ["80:80"]
    volumes:
      - ./nginx.conf:/etc/nginx/nginx.conf:ro
      - code:/var/www
  php:
    image: php:8.3-fpm
    volumes: ["code:/var/www"]
    user: "33:33"
volumes: {code: {}}
