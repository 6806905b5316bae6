name: site
services:
  web:
    image: ${IMAGE:-busybox:1.37}
    command: sh -c 'mkdir -p /www/admin; echo hello >/www/index.html; echo admin >/www/admin/index.html; exec httpd -f -h /www'
    stop_signal: SIGKILL
    expose: [80]
    x-ingress:
      - host: site.localhost
        compress: true
        response_headers: {X-Frame-Options: DENY}
        maintenance: ${CLOSED:-false}
        maintenance_page: <h1>Back soon</h1>
      - host: site.localhost
        path: /admin
        basic_auth: ["ann:$$2y$$08$$q.dj7tOrK0.Kl2AsMxExwO.pHTFPIRZThJNUzhUgrPb4H.5tLT/3q"] # secret
        rate_limit: 60/m
      - host: www.site.localhost
        redirect: {to: "https://site.localhost", permanent: true}
  api:
    image: ${IMAGE:-busybox:1.37}
    command: sh -c 'mkdir -p /www; echo [] >/www/orders; exec httpd -f -h /www'
    stop_signal: SIGKILL
    x-ingress:
      - {host: site.localhost, path: /api, port: 80, strip_prefix: true, max_body: 1M, timeout: 30s}
