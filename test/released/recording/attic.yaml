name: attic
services:
  box:
    image: skein-test/files:1
    volumes: ["things:/things"]
    secrets: [pin]
    deploy: { update_config: { monitor: 0s } }
volumes:
  things: {}
secrets:
  pin: { file: ./pin }
