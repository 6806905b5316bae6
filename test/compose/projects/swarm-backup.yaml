version: "3.8"
services:
  backup:
    image: example/backup:${TAG:-2}
    volumes:
      - /srv:/source:ro
      - data:/repository
    cpus: "0.5"
    deploy:
      placement:
        constraints:
          - node.role == manager
    ports:
      - 9898:9898
    networks:
      - edge
volumes:
  data:
networks:
  edge:
    external: true
