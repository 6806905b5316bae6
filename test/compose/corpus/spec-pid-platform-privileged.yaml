# verdict: accepted
services:
  app:
    image: example/app:1
    pid: "host"
    platform: linux/arm64/v8
    privileged: true
