# verdict: accepted
version: "3.8"
services:
  registry:
    image: registry:2
    ports: [{published: 5000, target: 5000, mode: ingress}]
    volumes: [registry:/var/lib/registry]
    environment: {REGISTRY_STORAGE_DELETE_ENABLED: "true"}
    deploy: {replicas: 1, restart_policy: {condition: any, delay: 5s, max_attempts: 3, window: 120s}}
volumes: {registry: {name: registry-data}}
