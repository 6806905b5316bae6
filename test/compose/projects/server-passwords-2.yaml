services:
  passwords:
    image: example/passwords:${TAG:-2}
    environment:
      - SIGNUPS=false
    security_opt:
      - no-new-privileges:true
    volumes:
      - data:/data
    ports:
      - 8080:80
    container_name: passwords-app
    restart: unless-stopped
volumes:
  data:
