# verdict: accepted
services:
  lb:
    image: haproxy:3.0
    ports: ["80:80", {target: 8404, published: 8404, mode: host}]
    sysctls: {net.ipv4.ip_unprivileged_port_start: 0}
    volumes: ["/etc/haproxy/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    deploy: {mode: global, update_config: {order: stop-first}}
