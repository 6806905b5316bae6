# verdict: accepted
services:
  web:
    build: .
    depends_on:
      - db
      - redis
  redis:
    image: redis:7
  db:
    image: postgres:18
