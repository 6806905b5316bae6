services:
  logs:
    image: example/logs:${TAG:-2}
    volumes:
      - data:/logs
      - ./pipeline.yml:/etc/logs.d/pipeline.yml:ro
    ports:
      - 3100:3100
    restart: unless-stopped
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    pid: host
    restart: unless-stopped
volumes:
  data:
