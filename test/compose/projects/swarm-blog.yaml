version: "3.8"
services:
  blog:
    image: example/blog:${TAG:-2}
    environment:
      - URL=https://blog.${DOMAIN:-example.com}
      - DB_HOST=db
    volumes:
      - data:/var/lib/blog
    deploy:
      replicas: 2
      update_config:
        parallelism: 1
        delay: 10s
      restart_policy:
        condition: on-failure
      labels:
        - traefik.enable=true
        - traefik.http.routers.blog.rule=Host(`blog.example.com`)
        - traefik.http.services.blog.loadbalancer.server.port=2368
  db:
    image: mariadb:11
    command: --character-set-server=utf8mb4
    environment:
      - MARIADB_DATABASE=blog
    volumes:
      - db:/var/lib/mysql
volumes:
  data:
  db:
