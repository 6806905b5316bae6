services:
  alerts:
    image: example/alerts:${TAG:-2}
    environment:
      - "TITLE={{ .Status }}: {{ .Labels.job }}"
    volumes:
      - data:/alerts
    ports:
      - 9093:9093
    container_name: alerts-app
    restart: unless-stopped
volumes:
  data:
