# verdict: accepted
services:
  pihole:
    image: pihole/pihole:2024.07.0
    hostname: pihole
    ports: ["53:53/tcp", "53:53/udp", "8080:80/tcp"]
    environment: {TZ: 'Europe/Berlin', WEBPASSWORD: secret}
    volumes: [etc:/etc/pihole, dnsmasq:/etc/dnsmasq.d]
    cap_add: [NET_ADMIN]
volumes: {etc: , dnsmasq: }
