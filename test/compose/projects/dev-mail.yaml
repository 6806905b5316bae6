services:
  mail:
    image: example/mail:${TAG:-2}
    hostname: mail
    domainname: example.com
    ports:
      - "25:25"
      - 587:587
      - 993:993
      - 8080:8080
    stop_grace_period: 1m
    volumes:
      - ./data:/var/mail
      - ./src:/app/src:cached
    environment:
      - CACHE_URL=redis://cache:6379/0
    networks:
      - edge
      - inner
  cache:
    image: redis:7
    networks:
      - inner
networks:
  edge:
    external: true
  inner:
    internal: true
