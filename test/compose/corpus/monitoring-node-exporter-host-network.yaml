# verdict: accepted
services:
  node-exporter:
    image: prom/node-exporter:v1.8.2
    network_mode: host
    pid: host
    volumes: ["/:/host:ro,rslave"]
