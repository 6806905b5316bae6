name: behind
services:
  app:
    image: ${IMAGE:-busybox:1.37}
    command: sh -c 'mkdir -p /www/cgi-bin; cd /www/cgi-bin; echo "$$PAGE" >index.cgi; chmod +x index.cgi; exec httpd -f -h /www'
    environment:
      PAGE: |
        #!/bin/sh
        [ "$$HTTP_X_FORWARDED_PROTO" = https ] || printf 'Status: 301\r\nLocation: https://app.localhost/\r\n'
        printf 'Content-Type: text/plain\r\n\r\n%s' "$$HTTP_X_FORWARDED_FOR"
    stop_signal: SIGKILL
    x-ingress: ["app.localhost:80"]
