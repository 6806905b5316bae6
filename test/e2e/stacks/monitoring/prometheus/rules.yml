groups:
  - name: nodes
    rules:
      - alert: TooFewNodes
        expr: count(node_memory_MemTotal_bytes) < 2
        for: 8s
        annotations:
          summary: "Only {{ $value }} nodes"
