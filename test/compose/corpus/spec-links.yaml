# verdict: accepted
services:
  web:
    image: example/web:1
    links:
      - db
      - db:database
  db:
    image: postgres:18
