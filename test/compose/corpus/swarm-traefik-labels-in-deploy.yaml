# verdict: accepted
version: "3.8"
services:
  app:
    image: example/app:3
    deploy:
      replicas: 2
      labels:
        - traefik.enable=true
        - traefik.http.services.app.loadbalancer.server.port=8080
      placement:
        constraints: [node.labels.tier==front, node.hostname!=old]
        max_replicas_per_node: 1
