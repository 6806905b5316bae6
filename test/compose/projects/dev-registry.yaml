services:
  registry:
    logging:
      driver: json-file
      options:
        max-size: 10m
        tag: "{{.Name}}"
    volumes:
      - ./data:/var/lib/registry
      - ./src:/app/src:cached
    build: "."
    ports:
      - 5000:5000
