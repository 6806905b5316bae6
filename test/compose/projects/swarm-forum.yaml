version: "3.8"
services:
  forum:
    image: example/forum:${TAG:-2}
    stop_signal: SIGINT
    volumes:
      - data:/forum/public
    environment:
      - CACHE_URL=redis://cache:6379/0
    configs:
      - source: settings
        target: /etc/forum.json
    deploy:
      placement:
        constraints:
          - node.labels.forum == true
          - node.platform.arch == x86_64
      labels:
        - traefik.enable=true
        - traefik.http.routers.forum.rule=Host(`forum.example.com`)
        - traefik.http.services.forum.loadbalancer.server.port=4567
    container_name: forum-app
  cache:
    image: redis:7
    container_name: forum-cache
volumes:
  data:
configs:
  settings:
    file: ./forum.json
    labels:
      team: ops
