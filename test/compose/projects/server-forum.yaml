services:
  forum:
    image: example/forum:${TAG:-2}
    stop_signal: SIGINT
    volumes:
      - data:/forum/public
    environment:
      - CACHE_URL=redis://cache:6379/0
    ports:
      - 4567:4567
    restart: unless-stopped
  cache:
    image: redis:7
    restart: unless-stopped
volumes:
  data:
