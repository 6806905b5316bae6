# verdict: accepted
services:
  ghost:
    image: ghost:5-alpine
    restart: unless-stopped
    ports: ["2368:2368"]
    environment: {url: "http://localhost:2368", NODE_ENV: development}
    volumes: ["ghost:/var/lib/ghost/content"]
volumes: {ghost: null}
