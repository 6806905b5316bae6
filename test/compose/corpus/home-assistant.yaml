# verdict: accepted
services:
  homeassistant:
    container_name: homeassistant
    image: ghcr.io/home-assistant/home-assistant:2024.8
    privileged: true
    volumes: [/opt/ha:/config, /run/dbus:/run/dbus:ro]
    restart: unless-stopped
    network_mode: host
