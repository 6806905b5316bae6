# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    ports:
      - "8080:80"
    deploy:
      mode: replicated
      replicas: 2
      endpoint_mode: vip
