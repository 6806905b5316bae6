services:
  metrics:
    command:
      - --retention=${KEEP:-15d}
      - --listen=:9090
    user: "65534"
    volumes:
      - data:/metrics
    build: "."
    ports:
      - 9090:9090
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    pid: host
volumes:
  data:
