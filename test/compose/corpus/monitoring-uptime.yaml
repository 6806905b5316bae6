# verdict: accepted
services:
  uptime:
    image: louislam/uptime-kuma:1
    volumes: [uptime:/app/data]
    ports: [3001:3001]
    restart: unless-stopped
    dns: [1.1.1.1]
volumes: {uptime: {}}
