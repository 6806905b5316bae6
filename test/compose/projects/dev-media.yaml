services:
  media:
    volumes:
      - /mnt/media:/media:ro
      - data:/config
    group_add:
      - "44"
    environment:
      PUID: 1000
      PGID: 1000
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 8096:8096
    container_name: media-app
volumes:
  data:
