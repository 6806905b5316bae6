version: "3.8"
services:
  game:
    image: example/game:1.4
    tty: true
    stdin_open: true
    mem_limit: 4g
    volumes:
      - data:/world
    ports:
      - 25565:25565
volumes:
  data:
