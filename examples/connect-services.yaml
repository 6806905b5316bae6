name: shop
services:
  web:
    image: ${IMAGE:-busybox:1.37}
    command:
      - sh
      - -c
      - |
        mkdir -p /www
        until wget -q -O /www/index.html http://db:5432/; do sleep 1; done
        exec httpd -f -p 80 -h /www
    ports: ["${PORT:-8080}:80"]
    stop_signal: SIGKILL
    deploy: {replicas: 2}
  db:
    image: ${IMAGE:-busybox:1.37}
    command: sh -c 'mkdir -p /www; echo hello from db >/www/index.html; exec httpd -f -p 5432 -h /www'
    stop_signal: SIGKILL
    networks:
      default: {aliases: [store]}
x-external:
  mail: 192.0.2.25
