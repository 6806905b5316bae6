version: "3.8"
services:
  logs:
    image: example/logs:${TAG:-2}
    volumes:
      - data:/logs
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
    ports:
      - 3100:3100
    networks:
      - edge
      - inner
    container_name: logs-app
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    environment:
      - NODE={{.Node.Hostname}}
    deploy:
      mode: global
    networks:
      - inner
    container_name: logs-agent
volumes:
  data:
networks:
  edge:
    external: true
  inner:
    internal: true
