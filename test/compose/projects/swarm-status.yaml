version: "3.8"
services:
  status:
    image: example/status:${TAG:-2}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - data:/app/data
    deploy:
      resources:
        limits:
          memory: 512M
        reservations:
          memory: 64M
    ports:
      - 3001:3001
    networks:
      - edge
volumes:
  data:
networks:
  edge:
    external: true
