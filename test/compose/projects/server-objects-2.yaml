version: "3.8"
services:
  objects:
    image: example/objects:${TAG:-2}
    command: server /export --console ":9001"
    expose:
      - "9001"
    volumes:
      - data:/export
    ports:
      - 9000:9000
    container_name: objects-app
    restart: always
volumes:
  data:
