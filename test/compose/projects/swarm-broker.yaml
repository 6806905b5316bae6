version: "3.8"
services:
  broker:
    image: example/broker:${TAG:-2}
    hostname: broker_1
    volumes:
      - data:/var/lib/broker
    deploy:
      placement:
        constraints:
          - node.role == manager
    ports:
      - 15672:15672
    networks:
      - edge
      - inner
  worker:
    image: example/broker:${TAG:-2}
    command:
      - work
      - --server
      - broker:15672
    deploy:
      replicas: 3
    networks:
      - inner
volumes:
  data:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
