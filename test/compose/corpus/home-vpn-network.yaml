# verdict: accepted
services:
  vpn:
    image: example/vpn:3
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun:/dev/net/tun]
    environment: {VPN_TYPE: wireguard}
    ports: ["8080:8080", "6881:6881", "6881:6881/udp"]
    healthcheck: {test: /healthcheck, interval: 10s}
    restart: unless-stopped
  torrent:
    image: example/torrent:5
    network_mode: "service:vpn"
    depends_on:
      vpn:
        condition: service_healthy
        restart: true
    environment: {WEBUI_PORT: "8080"}
    volumes: [torrents:/config]
    restart: unless-stopped
  indexer:
    image: example/indexer:1
    network_mode: service:vpn
    depends_on: [vpn]
    restart: unless-stopped
volumes:
  torrents:
