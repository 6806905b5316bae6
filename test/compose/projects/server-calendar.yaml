version: "3.8"
services:
  calendar:
    image: example/calendar:1.4
    volumes:
      - data:/collections
    ports:
      - 5232:5232
    restart: always
volumes:
  data:
    driver: local
    driver_opts:
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/data
