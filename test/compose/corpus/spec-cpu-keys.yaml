# verdict: accepted
services:
  app:
    image: example/app:1
    cpu_shares: 256
    cpu_period: 100000
    cpu_quota: 50000
    cpuset: "0-1"
