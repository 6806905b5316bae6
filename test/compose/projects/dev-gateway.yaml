services:
  gateway:
    image: example/gateway:1.4
    ports:
      - 80:80
      - 443:443
      - 8080:8080
    extra_hosts:
      - host.docker.internal:host-gateway
    volumes:
      - data:/certificates
      - ./src:/app/src:cached
    networks:
      - inner
volumes:
  data:
networks:
  inner:
    driver: bridge
