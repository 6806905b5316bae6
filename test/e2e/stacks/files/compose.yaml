services:
  app:
    image: skein-test/httpd:1
    container_name: files-app
    restart: always
    command: sh -c "chown -R www-data /srv/files && exec apache2 -DFOREGROUND"
    env_file: db.env
    ports:
      - 8080:80
    volumes:
      - ./conf:/etc/apache2/conf.d:ro,z
      - ./data:/srv/files:z
    depends_on:
      db:
        condition: service_healthy
      cache:
        condition: service_started

  cron:
    image: skein-test/httpd:1
    container_name: files-cron
    restart: always
    entrypoint: crond -f -L /dev/stdout
    init: true
    stop_signal: SIGTERM
    volumes:
      - ./crontab:/var/spool/cron/crontabs/root:ro
      - ./data:/srv/files:z

  db:
    image: skein-test/postgres:1
    container_name: files-db
    restart: always
    env_file: db.env
    volumes:
      - ./initdb:/docker-entrypoint-initdb.d
      - ./postgres:/var/lib/postgresql/data:Z
    healthcheck:
      test: pg_isready -h localhost -U $$POSTGRES_USER
      interval: 5s
      start_period: 2m

  cache:
    image: skein-test/redis:1
    container_name: files-cache
    restart: always
    mem_limit: 64m
