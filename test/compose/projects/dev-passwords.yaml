version: "3.8"
services:
  passwords:
    environment:
      SIGNUPS: "false"
    security_opt:
      - no-new-privileges:true
    volumes:
      - data:/data
    build:
      context: ./app
      target: development
      args:
        VERSION: ${TAG:-dev}
    ports:
      - 8080:80
    networks:
      - edge
volumes:
  data:
networks:
  edge:
    external: true
