services:
  vpn:
    image: example/vpn:1
    container_name: tunnel
    cap_add: [NET_ADMIN]
    devices: [/dev/net/tun]
    ports: ["8112:8112"]
  downloads:
    image: example/downloads:1
    network_mode: container:tunnel
    depends_on: [vpn]
