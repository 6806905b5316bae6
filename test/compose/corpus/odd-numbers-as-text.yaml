# verdict: accepted
services:
  a:
    image: example/a:1
    environment: {PORT: 8080, RATIO: 1.10, HEX: 0x10, ON: yes, EMPTY: "", EXP: 1e3}
    deploy: {replicas: "2"}
    ports: [8080:80, 9000]
