services:
  automation:
    privileged: true
    environment:
      - TZ=Europe/Lisbon
    volumes:
      - data:/config
    build: "."
    ports:
      - 8123:8123
volumes:
  data:
