# verdict: accepted
services:
  redis:
    image: redis:7
    configs:
      - my_config
      - my_other_config
configs:
  my_config:
    file: ./my_config.txt
  my_other_config:
    external: true
