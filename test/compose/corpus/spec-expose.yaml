# verdict: accepted
services:
  app:
    image: example/app:1
    expose:
      - "3000"
      - "8000"
      - "8080-8085/tcp"
