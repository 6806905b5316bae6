# verdict: refused
# values: 3:12, 5:13, 6:29, 7:14
services:
  a:
    image: [example/a]
    ports: 8080:80
    deploy: []
    healthcheck: {interval: 10}
    command: {a: b}
