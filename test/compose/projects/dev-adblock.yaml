services:
  adblock:
    ports:
      - 53:53/tcp
      - 53:53/udp
      - 8080:80
    dns:
      - 127.0.0.1
      - 192.0.2.53
    volumes:
      - ./data:/etc/adblock
      - ./src:/app/src:cached
    build: "."
