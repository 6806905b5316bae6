services:
  analytics:
    image: example/analytics:1.4
    cap_drop:
      - ALL
    cap_add:
      - CHOWN
      - SETUID
    volumes:
      - data:/events
    environment:
      - DB_HOST=db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 127.0.0.1:8000:8000
  db:
    image: postgres:16
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
volumes:
  data:
  db:
