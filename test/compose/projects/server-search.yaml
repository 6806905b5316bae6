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
    volumes:
      - ./data:/usr/share/search
      - ./search.yml:/etc/search.d/search.yml:ro
    ports:
      - 9200:9200
    restart: unless-stopped
