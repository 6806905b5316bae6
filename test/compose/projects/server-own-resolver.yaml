services:
  filter:
    image: example/filter:1
    ports: ["53:53/udp"]
    environment: {UPSTREAM: "10.7.0.3#5335"}
  resolver:
    image: example/resolver:1
    networks:
      default: {ipv4_address: 10.7.0.3}
networks:
  default:
    ipam:
      config: [{subnet: 10.7.0.0/24}]
