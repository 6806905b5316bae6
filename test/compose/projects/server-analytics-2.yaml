version: "3.8"
services:
  analytics:
    image: example/analytics:${TAG:-2}
    cap_drop:
      - ALL
    cap_add:
      - CHOWN
      - SETUID
    volumes:
      - data:/events
    environment:
      DB_HOST: analytics-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8000:8000
    container_name: analytics-app
    restart: always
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
    container_name: analytics-db
    restart: always
volumes:
  data:
  db:
