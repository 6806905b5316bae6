# verdict: accepted
services:
  app:
    image: example/app:1
    logging:
      driver: syslog
      options:
        syslog-address: "tcp://192.168.0.42:123"
