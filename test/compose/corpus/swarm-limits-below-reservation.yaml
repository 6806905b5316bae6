# verdict: refused
# values: 8:23, 8:23
version: "3.8"
services:
  a:
    image: example/a:1
    deploy:
      resources:
        limits: {cpus: "0.5", memory: 64M}
        reservations: {cpus: "1", memory: 128M}
