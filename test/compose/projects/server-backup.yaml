version: "3.8"
services:
  backup:
    image: example/backup:${TAG:-2}
    volumes:
      - /srv:/source:ro
      - data:/repository
    cpus: "0.5"
    ports:
      - 9898:9898
    container_name: backup-app
    restart: always
volumes:
  data:
