version: "3.8"
services:
  chat:
    image: example/chat:1.4
    read_only: true
    tmpfs: /tmp
    pids_limit: 200
    volumes:
      - data:/chat/data
    environment:
      DB_HOST: db
    configs:
      - source: settings
        target: /etc/chat.toml
    deploy:
      placement:
        constraints:
          - node.role == manager
      labels:
        - traefik.enable=true
        - traefik.http.routers.chat.rule=Host(`chat.example.com`)
        - traefik.http.services.chat.loadbalancer.server.port=8065
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-change-me}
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
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/data
  db:
    driver: local
    driver_opts:
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/db
configs:
  settings:
    file: ./chat.toml
