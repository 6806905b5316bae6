# verdict: accepted
services:
  app:
    image: example/app:1
    cpu_count: 2
    cpu_percent: 40
