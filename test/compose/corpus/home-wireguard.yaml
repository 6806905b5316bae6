# verdict: accepted
services:
  wireguard:
    image: lscr.io/linuxserver/wireguard:1.0
    cap_add: [NET_ADMIN, SYS_MODULE]
    environment: [PUID=1000, PGID=1000, TZ=Etc/UTC]
    volumes: [/lib/modules:/lib/modules, wg:/config]
    ports: [51820:51820/udp]
    sysctls: [net.ipv4.conf.all.src_valid_mark=1]
volumes: {wg: {}}
