include:
  - viewer/compose.yaml

services:
  rsyslog:
    image: skein-test/rsyslog:1
    container_name: syslog
    restart: unless-stopped
    ports:
      - 514:514/udp
      - 514:514/tcp
      - 127.0.0.1:5140:514/udp
    volumes:
      - ./rsyslog.conf:/etc/rsyslog.conf:ro
      - ./received:/var/log/remote

  heartbeat:
    image: skein-test/base:1
    command: sh -c 'while sleep 1; do echo "$$NODE is alive"; done'
    init: true
    environment:
      NODE: "{{.Node.Hostname}}"
    logging:
      driver: syslog
      options:
        syslog-address: udp://127.0.0.1:5140
        tag: heartbeat
    deploy:
      mode: global
