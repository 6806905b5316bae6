version: "3.8"
services:
  vpn:
    image: example/vpn:${TAG:-2}
    ports:
      - 51820:51820/udp
      - 51821:51821
    cap_add:
      - NET_ADMIN
      - SYS_MODULE
    sysctls:
      - net.ipv4.ip_forward=1
    volumes:
      - data:/etc/vpn
      - ./peers.conf:/etc/vpn.d/peers.conf:ro
    restart: always
volumes:
  data:
