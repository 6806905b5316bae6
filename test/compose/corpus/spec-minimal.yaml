# verdict: accepted
services:
  app:
    image: example/app:1
