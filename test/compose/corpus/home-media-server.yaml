# verdict: accepted
services:
  jellyfin:
    image: jellyfin/jellyfin:10.9.9
    user: 1000:1000
    group_add: ["109"]
    network_mode: host
    devices: [/dev/dri/renderD128:/dev/dri/renderD128]
    volumes: [/srv/media:/media:ro, config:/config]
volumes: {config: }
