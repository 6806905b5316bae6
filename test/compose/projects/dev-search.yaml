services:
  search:
    ulimits:
      memlock:
        soft: -1
        hard: -1
      nofile: 65536
    environment:
      - discovery.type=single-node
      - JAVA_OPTS=-Xms512m -Xmx512m
    volumes:
      - ./data:/usr/share/search
      - ./src:/app/src:cached
    build: "."
    ports:
      - 9200:9200
