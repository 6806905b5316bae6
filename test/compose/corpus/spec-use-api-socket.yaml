# verdict: refused
# keys: 4:5 use_api_socket
services:
  app:
    image: example/app:1
    use_api_socket: true
    userns_mode: "host"
    uts: "host"
    tty: true
    stdin_open: true
