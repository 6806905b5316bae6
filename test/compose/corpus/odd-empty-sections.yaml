# verdict: accepted
services:
  a:
    image: example/a:1
    environment:
    labels:
    volumes: []
    ports: []
volumes:
