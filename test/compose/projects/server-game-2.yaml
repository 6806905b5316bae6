services:
  game:
    image: example/game:${TAG:-2}
    tty: true
    stdin_open: true
    mem_limit: 4g
    volumes:
      - data:/world
    ports:
      - 127.0.0.1:25565:25565
    container_name: game-app
    restart: unless-stopped
volumes:
  data:
