# verdict: accepted
services:
  postgresql:
    image: postgres:16
    environment: {POSTGRES_PASSWORD: temporal, POSTGRES_USER: temporal}
  temporal:
    image: temporalio/auto-setup:1.24
    environment:
      - DB=postgres12
      - POSTGRES_SEEDS=postgresql
    ports: ["7233:7233"]
    networks: [temporal-network]
networks:
  temporal-network: {driver: bridge, name: temporal-network}
