version: "3.8"

services:
  web:
    image: skein-test/nginx:1
    ports:
      - "9090:9090"
      - "9093:9093"
    configs:
      - source: nginx
        target: /etc/nginx/conf.d/default.conf
    secrets:
      - htpasswd
    networks: [net]
    deploy:
      replicas: 2

  prometheus:
    image: skein-test/prometheus:1
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --storage.tsdb.retention.time=${RETENTION:-24h}
    configs:
      - source: prometheus
        target: /etc/prometheus/prometheus.yml
      - source: rules
        target: /etc/prometheus/rules.yml
    volumes:
      - prometheus:/prometheus
    networks: [net]
    deploy:
      placement:
        constraints: [node.role == manager]
      resources:
        limits: { memory: 512M }
        reservations: { memory: 128M }

  alertmanager:
    image: skein-test/alertmanager:1
    command: --config.file=/alertmanager.yml --storage.path=/alertmanager --cluster.listen-address=
    configs:
      - alertmanager.yml
    volumes:
      - alertmanager:/alertmanager
    networks: [net]

  node-exporter:
    image: skein-test/node-exporter:1
    hostname: "{{.Node.Hostname}}"
    command:
      - --path.procfs=/host/proc
      - --collector.disable-defaults
      - --collector.meminfo
      - --collector.uname
      - --collector.textfile
      - --collector.textfile.directory=/etc/node-exporter
    configs:
      - source: node_meta
        target: /etc/node-exporter/meta.prom
    volumes:
      - /proc:/host/proc:ro
    networks: [net]
    deploy:
      mode: global
      resources:
        limits: { cpus: "0.25", memory: 64M }

configs:
  nginx:
    file: ./nginx.conf
  prometheus:
    file: ./prometheus/prometheus.yml
    labels:
      team: operations
  rules:
    file: ./prometheus/rules.yml
  alertmanager.yml:
    file: ./alertmanager.yml
  node_meta:
    file: ./meta.prom
    template_driver: golang

secrets:
  htpasswd:
    file: ./htpasswd

volumes:
  prometheus:
  alertmanager:

networks:
  net:
    driver: overlay
    attachable: true
