# verdict: refused
# keys: 5:5 x-caddy
services:
  web:
    image: registry.example.com/web:1.4.2
    x-ports: ["shop.example.com:8080/https"]
    x-caddy: "handle { respond hi }"
