# verdict: accepted
services:
  base:
    image: busybox:1.36
    user: root
    environment:
      A: "1"
  common:
    extends:
      service: base
    command: sleep 60
  cli:
    extends: common
    environment:
      B: "2"
