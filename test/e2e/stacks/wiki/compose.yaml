services:
  dokuwiki:
    image: skein-test/dokuwiki:1
    container_name: wiki
    restart: unless-stopped
    environment:
      - TZ=Europe/Berlin
    volumes:
      - ./local.php:/etc/dokuwiki/local.php
      - ./data:/var/lib/dokuwiki/data
