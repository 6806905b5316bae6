version: "3.8"
services:
  automation:
    image: example/automation:1.4
    privileged: true
    environment:
      TZ: Europe/Lisbon
    volumes:
      - ${STORAGE:-/srv}/automation/data:/config
    network_mode: host
    container_name: automation-app
    restart: always
