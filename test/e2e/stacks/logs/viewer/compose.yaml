services:
  viewer:
    image: skein-test/nginx:1
    restart: unless-stopped
    ports:
      - 8080:80
    volumes:
      - ./default.conf:/etc/nginx/conf.d/default.conf:ro
      - ../received:/srv/logs:ro
