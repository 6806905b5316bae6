services:
  media:
    image: example/media:${TAG:-2}
    volumes:
      - /mnt/media:/media:ro
      - data:/config
    group_add:
      - "44"
    environment:
      - PUID=1000
      - PGID=1000
    labels:
      - traefik.enable=true
      - traefik.http.routers.media.rule=Host(`media.example.com`)
      - traefik.http.services.media.loadbalancer.server.port=8096
    networks:
      - edge
    restart: unless-stopped
volumes:
  data:
networks:
  edge:
    external: true
