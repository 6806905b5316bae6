services:
  forum:
    stop_signal: SIGINT
    volumes:
      - data:/forum/public
    environment:
      - CACHE_URL=redis://cache:6379/0
      - KEY_FILE=/run/secrets/key
    build: "."
    secrets:
      - key
    ports:
      - 4567:4567
    networks:
      - edge
      - inner
  cache:
    image: redis:7
    networks:
      - inner
volumes:
  data:
secrets:
  key:
    file: ./key.txt
networks:
  edge:
    external: true
  inner:
    internal: true
