# verdict: accepted
services:
  fetch:
    image: example/fetch:1
    x-pod: site
    volumes: [site:/out]
    restart: "no"
  web:
    image: nginx:1.27
    x-pod: site
    depends_on:
      fetch: {condition: service_completed_successfully}
    volumes: [site:/usr/share/nginx/html:ro]
    x-ingress: ["site.example.com:80"]
    deploy:
      replicas: 2
      resources: {limits: {memory: 64M}}
  exporter:
    image: example/nginx-exporter:1
    x-pod: site
    command: [--scrape, "http://localhost/status"]
    expose: ["9113"]
    volumes_from: [web:ro]
volumes: {site: {}}
