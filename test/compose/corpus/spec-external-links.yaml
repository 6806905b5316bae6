# verdict: accepted
services:
  app:
    image: example/app:1
    external_links:
      - redis
      - database:mysql
