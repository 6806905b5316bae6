# verdict: refused
# values: 3:44
version: "3.8"
services:
  a: {image: "example/a:1", deploy: {mode: global, replicas: 3}}
