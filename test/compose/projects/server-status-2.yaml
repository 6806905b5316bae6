services:
  status:
    image: example/status:${TAG:-2}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - data:/app/data
    ports:
      - 3001:3001
    restart: unless-stopped
volumes:
  data:
