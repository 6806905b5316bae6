version: "3.8"
services:
  maps:
    image: example/maps:${TAG:-2}
    healthcheck:
      test: wget -qO- localhost:8080 || exit 1
      start_period: 2m
    volumes:
      - data:/tiles
    environment:
      - DB_HOST=db
    deploy:
      placement:
        constraints:
          - node.labels.maps == true
          - node.platform.arch == x86_64
    ports:
      - 8080:8080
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
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
