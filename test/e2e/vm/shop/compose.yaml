name: shop
services:
  web:
    image: busybox:test
    command: [sh, -c, "echo hello >/tmp/index.html; trap exit TERM; httpd -f -h /tmp & wait"]
    ports: ["8080:80"]
    mem_limit: 32m
    cpus: 0.25
    secrets: [{ source: password, uid: "1000" }]
  db:
    image: busybox:test
    # Like a database, it needs time and its volume to stop cleanly.
    command: [sh, -c, "trap 'sleep 3; echo clean >>/data/stops; exit' TERM; sleep 1d & wait"]
    volumes: ["data:/data"]
    # This starts the fence watchdog.
    x-failover: { fence: true, after: 5m }
volumes:
  data: { x-copies: 1 }
secrets:
  password: { environment: PASSWORD }
