version: "3.8"
services:
  backup:
    volumes:
      - /srv:/source:ro
      - data:/repository
    cpus: "0.5"
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 127.0.0.1:9898:9898
    networks:
      - edge
volumes:
  data:
networks:
  edge:
    external: true
