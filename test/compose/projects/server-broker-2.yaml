services:
  broker:
    image: example/broker:1.4
    hostname: broker_1
    volumes:
      - ${STORAGE:-/srv}/broker/data:/var/lib/broker
    ports:
      - 15672:15672
    restart: unless-stopped
  worker:
    image: example/broker:1.4
    command:
      - work
      - --server
      - broker:15672
    restart: unless-stopped
