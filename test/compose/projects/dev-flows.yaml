services:
  flows:
    image: example/flows:${TAG:-2}
    user: 1000:1000
    volumes:
      - data:/home/flows
    environment:
      DB_HOST: db
      KEY_FILE: /run/secrets/key
    depends_on:
      db:
        condition: service_healthy
    secrets:
      - key
    ports:
      - 5678:5678
  db:
    image: postgres:16
    environment:
      POSTGRES_PASSWORD: ${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
  worker:
    image: example/flows:${TAG:-2}
    command:
      - work
      - --server
      - flows:5678
volumes:
  data:
  db:
secrets:
  key:
    file: ./key.txt
