services:
  status:
    image: example/status:${TAG:-2}
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock:ro
      - data:/app/data
      - ./src:/app/src:cached
    ports:
      - 3001:3001
    container_name: status-app
volumes:
  data:
