# verdict: accepted
services:
  web:
    image: busybox:1.36
    command: "true"
    runtime: runc
    scale: 3
