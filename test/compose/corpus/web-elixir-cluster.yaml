# verdict: accepted
services:
  app:
    image: example/phoenix:0.7
    hostname: node
    environment:
      RELEASE_COOKIE: monster
      DNS_CLUSTER_QUERY: tasks.app
    deploy:
      replicas: 3
      endpoint_mode: dnsrr
