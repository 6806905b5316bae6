# verdict: accepted
version: "3.8"
services:
  agent:
    image: example/agent:1
    hostname: "{{.Node.Hostname}}"
    deploy: {mode: global}
