# verdict: accepted
services:
  a:
    image: example/app:1
    network_mode: "host"
  b:
    image: example/app:1
    network_mode: "service:a"
