services:
  registry:
    image: example/registry:${TAG:-2}
    logging:
      driver: json-file
      options:
        max-size: 10m
        tag: "{{.Name}}"
    volumes:
      - ./data:/var/lib/registry
      - ./config.yml:/etc/registry.d/config.yml:ro
    ports:
      - 5000:5000
    restart: unless-stopped
