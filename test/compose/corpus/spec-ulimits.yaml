# verdict: accepted
services:
  app:
    image: example/app:1
    ulimits:
      nproc: 65535
      nofile:
        soft: 20000
        hard: 40000
