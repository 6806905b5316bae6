# verdict: accepted
services:
  a:
    image: example/a:1
    ports: !reset []
    environment: !override {A: "1"}
