# verdict: accepted
services:
  frontend:
    image: example/webapp:1
    secrets:
      - server-certificate
      - source: oauth_token
        target: oauth_token
        uid: "103"
        gid: "103"
        mode: 0o440
secrets:
  server-certificate:
    file: ./server.cert
  oauth_token:
    environment: "OAUTH_TOKEN"
