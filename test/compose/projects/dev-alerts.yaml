services:
  alerts:
    environment:
      TITLE: "{{ .Status }}: {{ .Labels.job }}"
      KEY_FILE: /run/secrets/key
    volumes:
      - data:/alerts
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    secrets:
      - key
    ports:
      - 9093:9093
volumes:
  data:
secrets:
  key:
    file: ./key.txt
