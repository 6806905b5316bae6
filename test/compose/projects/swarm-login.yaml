version: "3.8"
services:
  login:
    image: example/login:${TAG:-2}
    command: server --proxy edge
    volumes:
      - data:/media
    environment:
      DB_HOST: login-db
      CACHE_URL: redis://cache:6379/0
    deploy:
      placement:
        constraints:
          - node.role == manager
    ports:
      - 9000:9000
    networks:
      - edge
      - inner
    container_name: login-app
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
    container_name: login-db
  cache:
    image: redis:7
    networks:
      - inner
    container_name: login-cache
volumes:
  data:
  db:
networks:
  edge:
    external: true
  inner:
    driver: overlay
    attachable: true
