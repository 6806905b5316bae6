# verdict: accepted
services:
  some-service:
    image: example/app:1
    networks:
      some-network:
        aliases:
          - alias1
          - alias3
      other-network:
        ipv4_address: 172.16.238.10
networks:
  some-network:
  other-network:
    driver: bridge
    ipam:
      config:
        - subnet: "172.16.238.0/24"
