# verdict: accepted
version: "3"
services:
  redis:
    image: redis:alpine
    networks: [frontend]
    deploy:
      replicas: 1
      update_config: {parallelism: 2, delay: 10s}
      restart_policy: {condition: on-failure}
  db:
    image: postgres:15-alpine
    volumes: [db-data:/var/lib/postgresql/data]
    networks: [backend]
    deploy:
      placement: {constraints: [node.role == manager]}
  vote:
    image: example/vote:before
    ports: [5000:80]
    networks: [frontend]
    deploy: {replicas: 2, update_config: {parallelism: 2}, restart_policy: {condition: on-failure}}
networks: {frontend: , backend: }
volumes: {db-data: }
