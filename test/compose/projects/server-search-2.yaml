version: "3.8"
services:
  search:
    image: example/search:1.4
    ulimits:
      memlock:
        soft: -1
        hard: -1
      nofile: 65536
    environment:
      discovery.type: single-node
      JAVA_OPTS: -Xms512m -Xmx512m
    volumes:
      - ${STORAGE:-/srv}/search/data:/usr/share/search
    ports:
      - 127.0.0.1:9200:9200
    container_name: search-app
    restart: always
