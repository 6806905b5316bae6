version: "3.8"
services:
  builds:
    image: example/builds:${TAG:-2}
    volumes:
      - data:/var/builds
    network_mode: host
    container_name: builds-app
    restart: always
  worker:
    image: example/builds:${TAG:-2}
    command:
      - work
      - --server
      - builds:8080
    container_name: builds-worker
    restart: always
volumes:
  data:
