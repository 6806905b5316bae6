# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    deploy:
      rollback_config:
        parallelism: 1
        delay: 0s
        failure_action: pause
