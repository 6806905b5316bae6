version: "3.8"
services:
  game:
    image: example/game:1.4
    tty: true
    stdin_open: true
    volumes:
      - data:/world
    deploy:
      placement:
        constraints:
          - node.role == manager
      labels:
        - traefik.enable=true
        - traefik.http.routers.game.rule=Host(`game.example.com`)
        - traefik.http.services.game.loadbalancer.server.port=25565
volumes:
  data:
