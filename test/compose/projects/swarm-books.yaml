version: "3.8"
services:
  books:
    image: example/books:1.4
    environment:
      - UMASK=002
    volumes:
      - data:/library
    configs:
      - source: settings
        target: /etc/reader.cfg
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
      labels:
        - traefik.enable=true
        - traefik.http.routers.books.rule=Host(`books.example.com`)
        - traefik.http.services.books.loadbalancer.server.port=8083
    networks:
      - inner
volumes:
  data:
configs:
  settings:
    file: ./reader.cfg
    labels:
      team: ops
networks:
  inner:
    driver: overlay
    attachable: true
