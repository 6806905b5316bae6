services:
  registry:
    image: example/registry:1.4
    logging:
      driver: json-file
      options:
        max-size: 10m
        tag: "{{.Name}}"
    volumes:
      - data:/var/lib/registry
      - ./config.yml:/etc/registry.d/config.yml:ro
    ports:
      - 5000:5000
    networks:
      - inner
    container_name: registry-app
    restart: unless-stopped
volumes:
  data:
    driver: local
    driver_opts:
      type: none
      o: bind
      device: /mnt/pool/registry/data
networks:
  inner:
    driver: bridge
