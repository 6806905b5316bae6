# verdict: accepted
services:
  app:
    image: example/app:1
    volumes:
      - ./src:/app
      - ~/configs:/etc/configs/:ro
      - datavolume:/var/lib/data
volumes:
  datavolume: {}
