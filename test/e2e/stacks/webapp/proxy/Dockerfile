FROM skein-test/nginx:1
COPY default.conf /etc/nginx/conf.d/
