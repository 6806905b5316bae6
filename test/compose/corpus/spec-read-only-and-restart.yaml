# verdict: accepted
services:
  a:
    image: example/app:1
    read_only: true
    restart: "no"
  b:
    image: example/app:1
    restart: on-failure:3
  c:
    image: example/app:1
    restart: unless-stopped
