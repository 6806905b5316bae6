version: "3.8"
services:
  builds:
    image: example/builds:${TAG:-2}
    ports:
      - 50000-50002:50000-50002
      - 8080:8080
    volumes:
      - data:/var/builds
    deploy:
      placement:
        constraints:
          - node.role == manager
  worker:
    image: example/builds:${TAG:-2}
    command:
      - work
      - --server
      - builds:8080
    deploy:
      replicas: 3
volumes:
  data:
