services:
  status:
    image: example/status:${TAG:-2}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - data:/app/data
    ports:
      - 3001:3001
    container_name: status-app
    restart: unless-stopped
volumes:
  data:
