version: "3.8"
services:
  notes:
    image: example/notes:${TAG:-2}
    platform: linux/amd64
    volumes:
      - data:/notes
    configs:
      - source: settings
        target: /etc/notes.env
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
    ports:
      - 5230:5230
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/notes/data
configs:
  settings:
    file: ./notes.env
    labels:
      team: ops
