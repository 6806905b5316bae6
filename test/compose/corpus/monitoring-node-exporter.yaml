# verdict: accepted
services:
  node-exporter:
    image: prom/node-exporter:v1.8.2
    command: ["--path.rootfs=/host", "--collector.filesystem.mount-points-exclude=^/(sys|proc|dev)($$|/)"]
    pid: host
    volumes:
      - type: bind
        source: /
        target: /host
        read_only: true
        bind: {propagation: rslave}
    ports: [{target: 9100, published: 9100, mode: host}]
    deploy: {mode: global}
