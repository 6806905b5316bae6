version: "3.8"
services:
  broker:
    image: example/broker:${TAG:-2}
    hostname: broker_1
    volumes:
      - data:/var/lib/broker
      - ./src:/app/src:cached
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 15672:15672
    container_name: broker-app
  worker:
    image: example/broker:${TAG:-2}
    command:
      - work
      - --server
      - broker:15672
    container_name: broker-worker
volumes:
  data:
