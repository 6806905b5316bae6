version: "3.8"
services:
  flows:
    image: example/flows:${TAG:-2}
    user: 1000:1000
    volumes:
      - data:/home/flows
    environment:
      DB_HOST: db
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
      labels:
        - traefik.enable=true
        - traefik.http.routers.flows.rule=Host(`flows.example.com`)
        - traefik.http.services.flows.loadbalancer.server.port=5678
    networks:
      - edge
      - inner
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
    networks:
      - inner
  worker:
    image: example/flows:${TAG:-2}
    command:
      - work
      - --server
      - flows:5678
    deploy:
      replicas: 3
    networks:
      - inner
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
