services:
  automation:
    image: example/automation:${TAG:-2}
    privileged: true
    environment:
      - TZ=Europe/Lisbon
    volumes:
      - ./data:/config
      - ./rules.yaml:/etc/automation.d/rules.yaml:ro
    labels:
      - traefik.enable=true
      - traefik.http.routers.automation.rule=Host(`automation.example.com`)
      - traefik.http.services.automation.loadbalancer.server.port=8123
    container_name: automation-app
    restart: unless-stopped
