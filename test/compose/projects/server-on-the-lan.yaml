# refused: addresses on the host's LAN
services:
  printer:
    image: example/printer:1
    networks:
      lan: {ipv4_address: 192.0.2.40}
networks:
  lan:
    driver: macvlan
    driver_opts: {parent: eth0}
