version: "3.8"
services:
  broker:
    image: example/broker:${TAG:-2}
    hostname: broker_1
    volumes:
      - data:/var/lib/broker
    ports:
      - 15672:15672
    networks:
      - edge
      - inner
    container_name: broker-app
    restart: always
  worker:
    image: example/broker:${TAG:-2}
    command:
      - work
      - --server
      - broker:15672
    networks:
      - inner
    container_name: broker-worker
    restart: always
volumes:
  data:
networks:
  edge:
    external: true
  inner:
    driver: bridge
