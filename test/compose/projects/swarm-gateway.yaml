version: "3.8"
services:
  gateway:
    image: example/gateway:1.4
    ports:
      - 80:80
      - 443:443
      - target: 8080
        published: 8080
        mode: host
    extra_hosts:
      - host.docker.internal:host-gateway
    volumes:
      - data:/certificates
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
    networks:
      - inner
volumes:
  data:
networks:
  inner:
    driver: overlay
    attachable: true
