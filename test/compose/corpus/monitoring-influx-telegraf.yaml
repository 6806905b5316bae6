# verdict: accepted
services:
  influxdb:
    image: influxdb:2.7
    volumes: [influx:/var/lib/influxdb2]
    ports: ["8086:8086"]
  telegraf:
    image: telegraf:1.31
    configs: [{source: telegraf, target: /etc/telegraf/telegraf.conf}]
volumes: {influx: {}}
configs:
  telegraf:
    file: ./telegraf.conf
