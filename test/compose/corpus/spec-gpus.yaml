# verdict: accepted
services:
  model:
    image: example/model:1
    gpus:
      - driver: 3dfx
        count: 2
    devices: [vendor.example/device=all]
