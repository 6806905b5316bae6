# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    deploy:
      update_config:
        parallelism: 2
        delay: 10s
        order: stop-first
        failure_action: continue
        monitor: 30s
        max_failure_ratio: 0.1
