# verdict: accepted
services:
  frigate:
    image: ghcr.io/blakeblackshear/frigate:0.14.0
    shm_size: "256mb"
    devices: ["/dev/bus/usb:/dev/bus/usb"]
    tmpfs: ["/tmp/cache:size=1g"]
    volumes: [/etc/localtime:/etc/localtime:ro, /opt/frigate:/config]
    ports: ["5000:5000", "8554:8554", "8555:8555/udp"]
