x-mongo: &mongo
  image: &image skein-test/mongodb-7:1
  restart: unless-stopped
  command: --replSet rs0 --bind_ip_all --wiredTigerCacheSizeGB 0.25
  healthcheck:
    test:
      - CMD
      - mongo-eval
      - localhost
      - assert client.admin.command("replSetGetStatus")["myState"] in (1, 2)
    interval: 10s
    timeout: 20s
    start_period: 2m

services:
  mongo1:
    <<: *mongo
    volumes:
      - mongo1:/data/db

  mongo2:
    <<: *mongo
    volumes:
      - mongo2:/data/db

  mongo3:
    <<: *mongo
    volumes:
      - mongo3:/data/db

  initiate:
    image: *image
    restart: on-failure
    command:
      - mongo-eval
      - mongo1
      - |
        if "setName" not in client.admin.command("hello"):
            members = [{"_id": n, "host": f"mongo{n}:27017"} for n in (1, 2, 3)]
            client.admin.command("replSetInitiate", {"_id": "rs0", "members": members})
    depends_on: [mongo1, mongo2, mongo3]

  writer:
    image: skein-test/mongodb-client:1
    command: python3 /app/writer.py
    init: true
    ports:
      - 8080:8080
    volumes:
      - ./writer.py:/app/writer.py:ro
    depends_on:
      initiate:
        condition: service_completed_successfully

volumes:
  mongo1:
  mongo2:
  mongo3:
