# verdict: refused
# values: 4:24
services:
  app:
    image: example/app:1
    stop_grace_period: 90
