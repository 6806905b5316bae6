# verdict: accepted
services:
  a:
    image: example/a:1
    ports:
      - 22:22
