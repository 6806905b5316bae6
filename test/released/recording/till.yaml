name: till
services:
  db:
    image: skein-test/files:1
    environment: { VERSION: "${VERSION:-1}" }
    volumes: ["sales:/sales"]
    pre_start:
      - command: [/files, write, /sales/schema, "version ${VERSION:-1}"]
    deploy: { update_config: { monitor: 0s } }
volumes:
  sales:
    x-backup: { before: [/files, copy, /sales/row, /sales/dump], dump: /sales/dump }
