version: "3.8"
services:
  registry:
    image: example/registry:${TAG:-2}
    logging:
      driver: json-file
      options:
        max-size: 10m
        tag: "{{.Name}}"
    volumes:
      - data:/var/lib/registry
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
    ports:
      - 5000:5000
    networks:
      - edge
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/registry/data
networks:
  edge:
    external: true
