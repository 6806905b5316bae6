# verdict: accepted
version: "3.9"
services:
  app:
    image: example/app:1
