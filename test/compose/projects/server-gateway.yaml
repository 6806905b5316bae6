services:
  gateway:
    image: example/gateway:1.4
    ports:
      - 80:80
      - 443:443
    extra_hosts:
      - host.docker.internal:host-gateway
    volumes:
      - ${STORAGE:-/srv}/gateway/data:/certificates
    labels:
      - traefik.enable=true
      - traefik.http.routers.gateway.rule=Host(`gateway.example.com`)
      - traefik.http.services.gateway.loadbalancer.server.port=8080
    container_name: gateway-app
    restart: unless-stopped
