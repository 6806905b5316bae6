# verdict: accepted
version: "3.8"
services:
  cache:
    image: redis:7
    deploy:
      replicas: 6
      placement:
        preferences:
          - spread: node.labels.zone
