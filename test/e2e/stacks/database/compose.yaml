services:
  postgres:
    image: skein-test/postgres:1
    container_name: postgres
    restart: unless-stopped
    shm_size: 128mb
    environment:
      POSTGRES_USER: shop
      POSTGRES_PASSWORD_FILE: /run/secrets/password
    secrets:
      - password
    ports:
      - 127.0.0.1:5432:5432
    volumes:
      - ./schema.sql:/docker-entrypoint-initdb.d/schema.sql:ro
      - data:/var/lib/postgresql/data
    healthcheck:
      test: pg_isready -h localhost -U shop
      interval: 5s
      start_period: 2m

  pgbouncer:
    image: skein-test/postgres:1
    restart: unless-stopped
    command: pgbouncer /etc/pgbouncer/pgbouncer.ini
    user: postgres
    ports:
      - 6432:6432
    volumes:
      - ./pgbouncer:/etc/pgbouncer:ro
    depends_on: &healthy
      postgres:
        condition: service_healthy

  backup:
    image: skein-test/postgres:1
    restart: unless-stopped
    command:
      - sh
      - -c
      - |
        trap exit INT
        export PGPASSWORD=$$(cat /run/secrets/password)
        while sleep 3; do
          pg_dump -h postgres -U shop -f /scratch/shop.sql && mv /scratch/shop.sql /backups/
        done
    secrets:
      - password
    volumes:
      - scratch:/scratch
      - backups:/backups
    depends_on: *healthy

secrets:
  password:
    environment: POSTGRES_PASSWORD

volumes:
  data:
  scratch:
    driver_opts:
      type: tmpfs
      device: tmpfs
      o: size=32m
  backups:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: ${BACKUP_DIR}
