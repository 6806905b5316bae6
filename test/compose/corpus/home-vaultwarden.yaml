# verdict: accepted
services:
  vaultwarden:
    image: vaultwarden/server:1.32.0
    environment: {DOMAIN: "https://vault.example.com"}
    volumes: [vw:/data/]
    x-ingress: ["vault.example.com:80"]
    x-healthcheck: {http: ":80/alive", interval: 30s, timeout: 5s}
volumes: {vw: {}}
