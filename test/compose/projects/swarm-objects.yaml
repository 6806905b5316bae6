version: "3.8"
services:
  objects:
    image: example/objects:${TAG:-2}
    command: server /export --console ":9001"
    expose:
      - "9001"
    volumes:
      - data:/export
    configs:
      - source: settings
        target: /etc/policy.json
    deploy:
      placement:
        constraints:
          - node.labels.objects == true
          - node.platform.arch == x86_64
    ports:
      - 9000:9000
    container_name: objects-app
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/objects/data
configs:
  settings:
    file: ./policy.json
    labels:
      team: ops
