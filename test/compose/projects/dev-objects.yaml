services:
  objects:
    command: server /export --console ":9001"
    expose:
      - "9001"
    volumes:
      - data:/export
    build: "."
    ports:
      - 9000:9000
    networks:
      - edge
volumes:
  data:
networks:
  edge:
    external: true
