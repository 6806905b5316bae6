version: "3.8"
services:
  media:
    image: example/media:1.4
    volumes:
      - /mnt/media:/media:ro
      - data:/config
    group_add:
      - "44"
    environment:
      PUID: 1000
      PGID: 1000
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
      labels:
        - traefik.enable=true
        - traefik.http.routers.media.rule=Host(`media.example.com`)
        - traefik.http.services.media.loadbalancer.server.port=8096
    networks:
      - inner
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/media/data
networks:
  inner:
    driver: overlay
    attachable: true
