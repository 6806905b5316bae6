# verdict: accepted
services:
  trainer:
    image: example/trainer:4
    deploy:
      resources:
        reservations:
          devices:
            - capabilities: ["gpu"]
              driver: nvidia
              count: 2
