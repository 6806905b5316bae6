version: "3.8"
services:
  builds:
    image: example/builds:${TAG:-2}
    ports:
      - 50000-50002:50000-50002
      - 8080:8080
    volumes:
      - data:/var/builds
      - ./src:/app/src:cached
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    container_name: builds-app
  worker:
    image: example/builds:${TAG:-2}
    command:
      - work
      - --server
      - builds:8080
    container_name: builds-worker
volumes:
  data:
