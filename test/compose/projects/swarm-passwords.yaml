version: "3.8"
services:
  passwords:
    image: example/passwords:${TAG:-2}
    environment:
      SIGNUPS: "false"
    security_opt:
      - no-new-privileges:true
    volumes:
      - data:/data
    hostname: passwords-{{.Task.Slot}}
    deploy:
      placement:
        constraints:
          - node.role == manager
    ports:
      - 8080:80
    networks:
      - edge
volumes:
  data:
    driver: local
    driver_opts:
      type: nfs
      o: addr=192.0.2.9,nfsvers=4
      device: :/export/data
networks:
  edge:
    external: true
