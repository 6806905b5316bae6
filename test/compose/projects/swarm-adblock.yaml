version: "3.8"
services:
  adblock:
    image: example/adblock:${TAG:-2}
    ports:
      - 53:53/tcp
      - 53:53/udp
    dns:
      - 127.0.0.1
      - 192.0.2.53
    volumes:
      - data:/etc/adblock
    deploy:
      placement:
        constraints:
          - node.labels.adblock == true
          - node.platform.arch == x86_64
      labels:
        - traefik.enable=true
        - traefik.http.routers.adblock.rule=Host(`adblock.example.com`)
        - traefik.http.services.adblock.loadbalancer.server.port=80
    networks:
      - edge
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/adblock/data
networks:
  edge:
    external: true
