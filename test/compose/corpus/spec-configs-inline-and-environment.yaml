# verdict: accepted
services:
  app:
    image: example/app:1
    configs:
      - source: app_config
        target: /app/config.properties
        uid: "103"
        mode: 0440
configs:
  app_config:
    content: |
      debug=${DEBUG:-false}
      spring.application.admin.enabled=true
  simple_config:
    environment: "SIMPLE_CONFIG_VALUE"
