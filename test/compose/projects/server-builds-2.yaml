services:
  builds:
    image: example/builds:${TAG:-2}
    ports:
      - 50000-50002:50000-50002
      - 127.0.0.1:8080:8080
    volumes:
      - data:/var/builds
    configs:
      - source: settings
        target: /etc/jobs.yml
    container_name: builds-app
    restart: unless-stopped
  worker:
    image: example/builds:${TAG:-2}
    command:
      - work
      - --server
      - builds:8080
    container_name: builds-worker
    restart: unless-stopped
volumes:
  data:
configs:
  settings:
    file: ./jobs.yml
    labels:
      team: ops
