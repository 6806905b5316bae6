# verdict: accepted
services:
  mc:
    image: itzg/minecraft-server:java21
    tty: true
    stdin_open: true
    ports: ["25565:25565"]
    environment: {EULA: "TRUE", MEMORY: 2G}
    volumes: [mc:/data]
    deploy: {resources: {limits: {memory: 3G}}}
volumes: {mc: {}}
