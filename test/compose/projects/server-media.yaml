services:
  media:
    image: example/media:1.4
    volumes:
      - /mnt/media:/media:ro
      - ${STORAGE:-/srv}/media/data:/config
      - ./encoding.xml:/etc/media.d/encoding.xml:ro
    group_add:
      - "44"
    environment:
      PUID: 1000
      PGID: 1000
      CACHE_URL: redis://cache:6379/0
    links:
      - cache:redis
    ports:
      - 8096:8096
    container_name: media-app
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: media-cache
    restart: unless-stopped
