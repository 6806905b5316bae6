services:
  metrics:
    image: example/metrics:${TAG:-2}
    command:
      - --retention=${KEEP:-15d}
      - --listen=:9090
    user: "65534"
    volumes:
      - data:/metrics
    labels:
      - traefik.enable=true
      - traefik.http.routers.metrics.rule=Host(`metrics.example.com`)
      - traefik.http.services.metrics.loadbalancer.server.port=9090
    ports:
      - 127.0.0.1:9090:9090
    networks:
      - edge
      - inner
    container_name: metrics-app
    restart: unless-stopped
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    pid: host
    networks:
      - inner
    container_name: metrics-agent
    restart: unless-stopped
volumes:
  data:
networks:
  edge:
    external: true
  inner:
    driver: bridge
