global:
  scrape_interval: 2s
  evaluation_interval: 2s
rule_files: [rules.yml]
alerting:
  alertmanagers:
    - static_configs:
        - targets: [alertmanager:9093]
scrape_configs:
  - job_name: nodes
    dns_sd_configs:
      - names: [tasks.node-exporter]
        type: A
        port: 9100
        refresh_interval: 5s
