services:
  adblock:
    image: example/adblock:${TAG:-2}
    ports:
      - 53:53/tcp
      - 53:53/udp
      - 127.0.0.1:8080:80
    dns:
      - 127.0.0.1
      - 192.0.2.53
    volumes:
      - ./data:/etc/adblock
      - ./lists.conf:/etc/adblock.d/lists.conf:ro
    restart: unless-stopped
