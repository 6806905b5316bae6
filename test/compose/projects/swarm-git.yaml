version: "3.8"
services:
  git:
    image: example/git:1.4
    ports:
      - "2222:22"
    volumes:
      - /etc/localtime:/etc/localtime:ro
      - data:/data
    environment:
      - DB_HOST=db
    deploy:
      placement:
        constraints:
          - node.labels.git == true
          - node.platform.arch == x86_64
      labels:
        - traefik.enable=true
        - traefik.http.routers.git.rule=Host(`git.example.com`)
        - traefik.http.services.git.loadbalancer.server.port=3000
  db:
    image: postgres:16
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/git/data
  db:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/git/db
