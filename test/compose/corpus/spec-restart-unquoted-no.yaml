# verdict: accepted
services:
  a:
    image: example/app:1
    restart: no
