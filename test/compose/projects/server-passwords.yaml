version: "3.8"
services:
  passwords:
    image: example/passwords:${TAG:-2}
    environment:
      SIGNUPS: "false"
    security_opt:
      - no-new-privileges:true
    volumes:
      - data:/data:z
    ports:
      - 8080:80
    restart: always
volumes:
  data:
