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
    deploy:
      placement:
        constraints:
          - node.role == manager
volumes:
  data:
    driver: local
    driver_opts:
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/data
