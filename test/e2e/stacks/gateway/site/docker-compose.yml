services:
  web:
    image: skein-test/nginx:1
    container_name: homepage
    restart: unless-stopped
    volumes:
      - ./default.conf:/etc/nginx/conf.d/default.conf:ro
      - ./public:/var/www/html:ro
    networks: [proxy]

networks:
  proxy:
    external: true
