services:
  logs:
    volumes:
      - data:/logs
    build: "."
    ports:
      - 3100:3100
  agent:
    image: example/agent:1
    volumes:
      - /:/host:ro,rslave
    pid: host
volumes:
  data:
