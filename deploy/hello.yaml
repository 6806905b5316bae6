# For docker-compose.yml: three replicas of a demo web server from the daemon's own image.
name: hello
services:
  web:
    image: skein:local
    entrypoint: ["/opt/skein/deploy/hello"]
    ports: ["8080:8080"]
    x-ingress: ["hello.localhost:8080"]
    deploy:
      replicas: 3
