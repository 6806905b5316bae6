version: "3.8"
services:
  adblock:
    image: example/adblock:${TAG:-2}
    ports:
      - 53:53/tcp
      - 53:53/udp
      - 8080:80
    dns:
      - 127.0.0.1
      - 192.0.2.53
    volumes:
      - data:/etc/adblock
      - ./lists.conf:/etc/adblock.d/lists.conf:ro
    environment:
      CACHE_URL: redis://cache:6379/0
    links:
      - cache:redis
    container_name: adblock-app
    restart: always
  cache:
    image: redis:7
    container_name: adblock-cache
    restart: always
volumes:
  data:
