version: "3.8"
services:
  automation:
    image: example/automation:${TAG:-2}
    privileged: true
    environment:
      - TZ=Europe/Lisbon
    volumes:
      - data:/config
    deploy:
      placement:
        constraints:
          - node.labels.automation == true
          - node.platform.arch == x86_64
    ports:
      - 8123:8123
    networks:
      - edge
volumes:
  data:
networks:
  edge:
    external: true
