# verdict: accepted
services:
  backend:
    image: example/backend:1
    volumes:
      - type: volume
        source: db-data
        target: /data
        volume:
          nocopy: true
          subpath: sub
      - type: bind
        source: /var/run/postgres/postgres.sock
        target: /var/run/postgres/postgres.sock
      - type: tmpfs
        target: /scratch
        tmpfs:
          size: 64m
          mode: 0o1777
volumes:
  db-data:
