# verdict: refused
# values: 4:10
services:
  web:
    image: alpine:3.20
    ipc: service:db
  db:
    image: example/db:1
