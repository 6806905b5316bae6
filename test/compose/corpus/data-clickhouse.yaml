# verdict: accepted
services:
  clickhouse:
    image: clickhouse/clickhouse-server:24.8
    ulimits: {nofile: {soft: 262144, hard: 262144}}
    cap_add: [SYS_NICE, NET_ADMIN, IPC_LOCK]
    volumes: [ch:/var/lib/clickhouse]
    ports: ["8123:8123", "9000:9000"]
    logging: {driver: json-file, options: {max-size: 50m, max-file: 5}}
volumes: {ch: {}}
