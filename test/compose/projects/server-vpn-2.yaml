services:
  vpn:
    image: example/vpn:1.4
    ports:
      - 51820:51820/udp
      - 51821:51821
    cap_add:
      - NET_ADMIN
      - SYS_MODULE
    sysctls:
      - net.ipv4.ip_forward=1
    volumes:
      - ${STORAGE:-/srv}/vpn/data:/etc/vpn
    container_name: vpn-app
    restart: unless-stopped
