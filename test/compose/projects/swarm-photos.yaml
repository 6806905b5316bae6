version: "3.8"
services:
  photos:
    image: example/photos:${TAG:-2}
    devices:
      - /dev/dri:/dev/dri
    shm_size: 128mb
    volumes:
      - data:/upload
    environment:
      - DB_HOST=db
      - CACHE_URL=redis://cache:6379/0
    configs:
      - source: settings
        target: /etc/photos.json
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
    ports:
      - 2283:2283
    networks:
      - edge
      - inner
  db:
    image: postgres:16
    environment:
      - POSTGRES_PASSWORD=${DB_PASSWORD:-change-me}
    healthcheck:
      test:
        - CMD-SHELL
        - pg_isready
        - -q
      interval: 10s
    volumes:
      - db:/var/lib/postgresql/data
    networks:
      - inner
  cache:
    image: redis:7
    networks:
      - inner
  worker:
    image: example/photos:${TAG:-2}
    command:
      - work
      - --server
      - photos:2283
    deploy:
      replicas: 3
    networks:
      - inner
volumes:
  data:
  db:
configs:
  settings:
    file: ./photos.json
    labels:
      team: ops
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
