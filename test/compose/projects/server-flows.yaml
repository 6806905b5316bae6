services:
  flows:
    image: example/flows:${TAG:-2}
    user: 1000:1000
    volumes:
      - data:/home/flows
    environment:
      DB_HOST: db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 5678:5678
    networks:
      - edge
      - inner
    restart: unless-stopped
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
    networks:
      - inner
    restart: unless-stopped
  worker:
    image: example/flows:${TAG:-2}
    command:
      - work
      - --server
      - flows:5678
    networks:
      - inner
    restart: unless-stopped
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: bridge
