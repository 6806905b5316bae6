name: press
services:
  front: &service
    image: skein-test/files:1
    command: ${COMMAND:-/files}
    configs: [page]
    deploy: { update_config: { monitor: "${MONITOR:-0s}" } }
  back: *service
configs:
  page: { content: "edition ${EDITION}\n" }
