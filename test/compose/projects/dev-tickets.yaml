services:
  tickets:
    image: example/tickets:${TAG:-2}
    entrypoint:
      - /bin/sh
      - -c
      - exec serve --name "$$HOSTNAME"
    volumes:
      - data:/storage
      - ./src:/app/src:cached
    environment:
      DB_HOST: db
      CACHE_URL: redis://cache:6379/0
    depends_on:
      db:
        condition: service_healthy
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 8080:8080
    networks:
      - edge
      - inner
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
  cache:
    image: redis:7
    networks:
      - inner
  cron:
    image: example/tickets:${TAG:-2}
    entrypoint: /cron.sh
    volumes:
      - data:/storage
    networks:
      - inner
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: bridge
