# The mount's path makes db a database.
services:
  db:
    image: skein-test/files:${VERSION:-1}
    command: ${COMMAND:-/files serve}
    volumes: ["data:/data/db"]
    x-healthcheck: { tcp: ":80", interval: 1s, start_period: 5s }
    deploy: { update_config: { monitor: 0s } }
  client:
    image: skein-test/files:1
    depends_on: [db]
    deploy: { update_config: { monitor: 0s } }
volumes:
  data: {}
