# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    deploy:
      restart_policy:
        condition: on-failure
        delay: 5s
        max_attempts: 3
        window: 120s
