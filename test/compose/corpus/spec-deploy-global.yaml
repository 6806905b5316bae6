# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    deploy:
      mode: global
