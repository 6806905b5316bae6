services:
  transcoder:
    image: example/transcoder:latest
    pull_policy: always
    deploy:
      resources:
        reservations:
          devices: [{driver: nvidia, count: 1, capabilities: [gpu]}]
