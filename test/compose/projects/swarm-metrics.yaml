version: "3.8"
services:
  metrics:
    image: example/metrics:1.4
    command:
      - --retention=${KEEP:-15d}
      - --listen=:9090
    user: "65534"
    volumes:
      - data:/metrics
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
    ports:
      - target: 9090
        published: 9090
        mode: host
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    environment:
      - NODE={{.Node.Hostname}}
    deploy:
      mode: global
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/metrics/data
