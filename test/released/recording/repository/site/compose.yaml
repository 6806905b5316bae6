services:
  web:
    image: skein-test/files:1
    command: [/files, serve]
    configs: [page]
    x-ingress:
      - host: site.test
        port: 80
        tls: "off"
        # Each password is "secret".
        basic_auth:
          - "ann:$$2y$$08$$q.dj7tOrK0.Kl2AsMxExwO.pHTFPIRZThJNUzhUgrPb4H.5tLT/3q"
          - "bob:$$2y$$08$$q.dj7tOrK0.Kl2AsMxExwO.pHTFPIRZThJNUzhUgrPb4H.5tLT/3q"
    deploy: { update_config: { monitor: 0s } }
configs:
  page: { content: "first edition\n" }
