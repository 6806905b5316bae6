version: "3.8"
services:
  game:
    image: example/game:1.4
    tty: true
    stdin_open: true
    mem_limit: 4g
    volumes:
      - ${STORAGE:-/srv}/game/data:/world
    labels:
      - traefik.enable=true
      - traefik.http.routers.game.rule=Host(`game.example.com`)
      - traefik.http.services.game.loadbalancer.server.port=25565
    networks:
      - inner
    container_name: game-app
    restart: always
networks:
  inner:
    driver: bridge
