services:
  gateway:
    image: example/gateway:${TAG:-2}
    ports:
      - 80:80
      - 443:443
      - 8080:8080
    extra_hosts:
      - host.docker.internal:host-gateway
    volumes:
      - ./data:/certificates
      - ./sites.conf:/etc/gateway.d/sites.conf:ro
    container_name: gateway-app
    restart: unless-stopped
