services:
  logs:
    image: example/logs:${TAG:-2}
    volumes:
      - ./data:/logs
      - ./pipeline.yml:/etc/logs.d/pipeline.yml:ro
    ports:
      - 3100:3100
    container_name: logs-app
    restart: unless-stopped
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    pid: host
    container_name: logs-agent
    restart: unless-stopped
