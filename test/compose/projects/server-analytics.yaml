services:
  analytics:
    image: example/analytics:1.4
    cap_drop:
      - ALL
    cap_add:
      - CHOWN
      - SETUID
    volumes:
      - ${STORAGE:-/srv}/analytics/data:/events
    environment:
      - DB_HOST=analytics-db
    depends_on:
      db:
        condition: service_healthy
    ports:
      - 8000:8000
    container_name: analytics-app
    restart: unless-stopped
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
      - ${STORAGE:-/srv}/analytics/db:/var/lib/postgresql/data
    container_name: analytics-db
    restart: unless-stopped
