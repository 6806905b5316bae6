name: office
services:
  desk:
    image: skein-test/files:1
    command: [/files, serve]
    # Only the hosts' neighbour is admitted.
    x-ingress: [{ host: office.test, port: 80, tls: "off", allow: [10.98.0.254] }]
    deploy: { update_config: { monitor: 0s } }
