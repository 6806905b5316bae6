# verdict: accepted
services:
  web:
    image: registry.example.com/web:1.4.2
    x-ports: ["shop.example.com:8080/http", "53:5353/udp@host"]
    x-machines: [n1, n2]
    cpus: 1.0
    mem_limit: 256M
