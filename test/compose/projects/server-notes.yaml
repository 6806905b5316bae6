services:
  notes:
    image: example/notes:${TAG:-2}
    platform: linux/amd64
    volumes:
      - data:/notes
    ports:
      - 5230:5230
    container_name: notes-app
    restart: unless-stopped
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/notes/data
