# verdict: accepted
services:
  mosquitto:
    image: eclipse-mosquitto:2
    ports: ["1883:1883", "9001:9001"]
    volumes:
      - {type: volume, source: mosquitto, target: /mosquitto/data}
      - {type: tmpfs, target: /mosquitto/log, tmpfs: {size: 10m}}
    user: "1883"
volumes: {mosquitto: {}}
