# verdict: accepted
services:
  app:
    image: alpine:3.20
    group_add:
      - mail
      - "44"
