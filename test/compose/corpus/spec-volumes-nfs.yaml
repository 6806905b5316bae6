# verdict: accepted
services:
  app:
    image: example/app:1
    volumes: ["example:/data"]
volumes:
  example:
    driver_opts:
      type: "nfs"
      o: "addr=10.40.0.199,nolock,soft,rw"
      device: ":/docker/example"
    labels:
      com.example.department: "IT/Ops"
