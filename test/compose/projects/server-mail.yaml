services:
  mail:
    image: example/mail:${TAG:-2}
    hostname: mail
    domainname: example.com
    ports:
      - "25:25"
      - 587:587
      - 993:993
      - 127.0.0.1:8080:8080
    stop_grace_period: 1m
    volumes:
      - data:/var/mail
    environment:
      - CACHE_URL=redis://cache:6379/0
    container_name: mail-app
    restart: unless-stopped
  cache:
    image: redis:7
    container_name: mail-cache
    restart: unless-stopped
volumes:
  data:
