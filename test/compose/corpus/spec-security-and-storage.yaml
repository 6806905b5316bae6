# verdict: accepted
services:
  app:
    image: example/app:1
    security_opt:
      - label=user:USER
      - label=role:ROLE
    storage_opt:
      size: '1G'
    stop_grace_period: 1m30s
    stop_signal: SIGUSR1
