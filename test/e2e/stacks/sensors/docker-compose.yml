version: "2.4"

services:
  mosquitto:
    image: skein-test/mosquitto:1
    container_name: mqtt
    restart: always
    ports:
      - 1883:1883
    volumes:
      - ./mosquitto/config:/mosquitto/config
      - ./mosquitto/data:/mosquitto/data
      - ./mosquitto/log:/mosquitto/log
    logging:
      driver: json-file
      options:
        max-size: 10m

  thermostat:
    image: skein-test/mosquitto:1
    container_name: thermostat
    restart: always
    network_mode: host
    init: true
    entrypoint: /thermostat.sh
    environment:
      BROKER: mqtt://home:${MQTT_PASSWORD}@localhost
    volumes:
      - ./thermostat.sh:/thermostat.sh
    cpus: 0.2
    mem_limit: 32m
    depends_on:
      - mosquitto
