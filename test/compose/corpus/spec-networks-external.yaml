# verdict: accepted
services:
  proxy:
    image: example/proxy:1
    networks:
      - outside
networks:
  outside:
    external: true
    name: "${NETWORK_ID:-actual-name-of-network}"
