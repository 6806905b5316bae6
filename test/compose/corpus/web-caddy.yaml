# verdict: accepted
services:
  caddy:
    image: caddy:2.8
    restart: unless-stopped
    cap_add: [NET_ADMIN]
    ports:
      - "80:80"
      - "443:443"
      - "443:443/udp"
    volumes:
      - caddy_data:/data
      - caddy_config:/config
volumes:
  caddy_data:
  caddy_config:
