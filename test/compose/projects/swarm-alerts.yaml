version: "3.8"
services:
  alerts:
    image: example/alerts:${TAG:-2}
    environment:
      TITLE: "{{ .Status }}: {{ .Labels.job }}"
      KEY_FILE: /run/secrets/key
    volumes:
      - data:/alerts
    secrets:
      - key
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
      labels:
        - traefik.enable=true
        - traefik.http.routers.alerts.rule=Host(`alerts.example.com`)
        - traefik.http.services.alerts.loadbalancer.server.port=9093
    networks:
      - edge
volumes:
  data:
secrets:
  key:
    external: true
networks:
  edge:
    external: true
