# verdict: refused
# keys: 4:5 restrat, 6:7 replcas, 7:1 network
services:
  app:
    image: example/app:1
    restrat: always
    deploy:
      replcas: 3
network:
  a: {}
