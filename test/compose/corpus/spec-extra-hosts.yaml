# verdict: accepted
services:
  list:
    image: example/app:1
    extra_hosts:
      - "somehost=162.242.195.82"
      - "otherhost=50.31.209.229"
      - "myhostv6=::1"
  map:
    image: example/app:1
    extra_hosts:
      somehost: "162.242.195.82"
      gateway: host-gateway
