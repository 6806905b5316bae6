# verdict: accepted
services:
  app:
    image: example/app:1
    container_name: my-web-container
