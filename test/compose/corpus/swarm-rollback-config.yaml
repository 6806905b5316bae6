# verdict: accepted
version: "3.8"
services:
  api:
    image: example/api:7
    deploy:
      replicas: 4
      update_config: {parallelism: 2, failure_action: rollback, order: start-first}
      rollback_config: {parallelism: 2, order: stop-first}
