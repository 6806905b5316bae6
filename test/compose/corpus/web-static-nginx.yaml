# verdict: accepted
services:
  site:
    image: nginx:1.27-alpine
    read_only: true
    tmpfs: [/var/cache/nginx, /var/run]
    ports: ["80:80"]
    volumes: ["/srv/site:/usr/share/nginx/html:ro"]
    cap_drop: [ALL]
    cap_add: [NET_BIND_SERVICE, CHOWN, SETUID, SETGID]
    security_opt: ["no-new-privileges:true"]
