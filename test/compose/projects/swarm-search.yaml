version: "3.8"
services:
  search:
    image: example/search:${TAG:-2}
    ulimits:
      memlock:
        soft: -1
        hard: -1
      nofile: 65536
    environment:
      - discovery.type=single-node
      - JAVA_OPTS=-Xms512m -Xmx512m
      - KEY_FILE=/run/secrets/key
    volumes:
      - data:/usr/share/search
    secrets:
      - key
    deploy:
      placement:
        constraints:
          - node.labels.search == true
          - node.platform.arch == x86_64
    ports:
      - 9200:9200
    networks:
      - edge
    container_name: search-app
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/search/data
secrets:
  key:
    external: true
networks:
  edge:
    external: true
