# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    deploy:
      placement:
        constraints:
          - node.labels.disktype == ssd
