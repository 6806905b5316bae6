# refused: no service of this file has that `container_name`
services:
  downloads:
    image: example/downloads:1
    network_mode: container:tunnel
