services:
  metrics:
    image: example/metrics:1.4
    command:
      - --retention=${KEEP:-15d}
      - --listen=:9090
    user: "65534"
    volumes:
      - ${STORAGE:-/srv}/metrics/data:/metrics
    ports:
      - 9090:9090
    container_name: metrics-app
    restart: unless-stopped
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    pid: host
    container_name: metrics-agent
    restart: unless-stopped
