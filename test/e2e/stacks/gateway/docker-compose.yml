services:
  nginx:
    image: skein-test/nginx:1
    container_name: gateway
    restart: unless-stopped
    ports:
      - 80:80
      - 443:443
    volumes:
      - ./conf.d:/etc/nginx/conf.d
      - ./certs:/etc/nginx/certs:ro
      - ./logs:/var/log/nginx
    security_opt:
      - no-new-privileges:true
    networks: [proxy]

networks:
  proxy:
    name: proxy
