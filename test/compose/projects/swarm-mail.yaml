version: "3.8"
services:
  mail:
    image: example/mail:${TAG:-2}
    hostname: mail
    domainname: example.com
    ports:
      - "25:25"
      - 587:587
      - 993:993
      - 8080:8080
    stop_grace_period: 1m
    volumes:
      - data:/var/mail
    environment:
      - CACHE_URL=redis://cache:6379/0
    configs:
      - source: settings
        target: /etc/main.cf
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
  cache:
    image: redis:7
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/mail/data
configs:
  settings:
    file: ./main.cf
    labels:
      team: ops
