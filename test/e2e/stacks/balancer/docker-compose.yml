version: "3.8"

services:
  haproxy:
    image: skein-test/haproxy:1
    ports:
      - target: 8080
        published: 80
        mode: host
    environment:
      NODE: "{{.Node.Hostname}}"
    configs:
      - source: haproxy
        target: /usr/local/etc/haproxy/haproxy.cfg
        uid: "65534"
        gid: "65534"
        mode: 0440
    networks: [web]
    deploy:
      mode: global

  web:
    image: skein-test/nginx:1
    hostname: "web{{.Task.Slot}}"
    environment:
      GREETING: ${GREETING}
    configs:
      - source: site
        target: /etc/nginx/conf.d/default.conf
    volumes:
      - logs:/var/log/site
    networks: [web]
    deploy:
      replicas: 3
      endpoint_mode: dnsrr
      update_config:
        parallelism: 1
        failure_action: rollback

configs:
  haproxy:
    name: haproxy-${CONFIG_VERSION:-1}
    file: ./haproxy.cfg
  site:
    file: ./site.conf
    template_driver: golang

volumes:
  logs:
    name: "{{.Service.Name}}-logs-{{.Task.Slot}}"

networks:
  web:
    driver: overlay
    driver_opts:
      encrypted: "true"
