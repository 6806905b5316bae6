version: "3.8"
services:
  vpn:
    ports:
      - 51820:51820/udp
      - 127.0.0.1:51821:51821
    cap_add:
      - NET_ADMIN
      - SYS_MODULE
    sysctls:
      - net.ipv4.ip_forward=1
    volumes:
      - data:/etc/vpn
      - ./src:/app/src:cached
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
volumes:
  data:
