version: "3.8"
services:
  analytics:
    image: example/analytics:1.4
    cap_drop:
      - ALL
    cap_add:
      - CHOWN
      - SETUID
    volumes:
      - data:/events
    environment:
      - DB_HOST=db
    hostname: analytics-{{.Task.Slot}}
    deploy:
      placement:
        constraints:
          - node.labels.analytics == true
          - node.platform.arch == x86_64
      labels:
        - traefik.enable=true
        - traefik.http.routers.analytics.rule=Host(`analytics.example.com`)
        - traefik.http.services.analytics.loadbalancer.server.port=8000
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
    name: analytics-{{.Task.Slot}}
  db:
