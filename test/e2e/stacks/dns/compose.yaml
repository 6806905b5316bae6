services:
  filter:
    image: skein-test/dnsmasq:1
    container_name: filter
    restart: unless-stopped
    command: --conf-dir=/etc/dnsmasq.d
    ports:
      - "53:53/tcp"
      - "53:53/udp"
    volumes:
      - ./etc-dnsmasq.d:/etc/dnsmasq.d
    cap_add:
      - NET_ADMIN
    depends_on:
      - unbound

  unbound:
    image: skein-test/unbound:1
    container_name: unbound
    restart: unless-stopped
    volumes:
      - type: bind
        source: ./unbound.conf
        target: /etc/unbound/unbound.conf
        read_only: true
