version: "3.8"
services:
  wiki:
    image: example/wiki:1.4
    volumes:
      - data:/wiki/data
    environment:
      DB_HOST: wiki-db
    hostname: wiki-{{.Task.Slot}}
    deploy:
      placement:
        constraints:
          - node.role == manager
      labels:
        - traefik.enable=true
        - traefik.http.routers.wiki.rule=Host(`wiki.example.com`)
        - traefik.http.services.wiki.loadbalancer.server.port=3000
    networks:
      - inner
    container_name: wiki-app
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
        - -q
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
    networks:
      - inner
    container_name: wiki-db
volumes:
  data:
    name: wiki-{{.Task.Slot}}
  db:
networks:
  inner:
    driver: overlay
    attachable: true
