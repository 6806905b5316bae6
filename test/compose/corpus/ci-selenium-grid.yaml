# verdict: accepted
version: "3"
services:
  hub: {image: "selenium/hub:4.23", ports: ["4442:4442", "4443:4443", "4444:4444"]}
  chrome:
    image: selenium/node-chrome:4.23
    shm_size: 2gb
    depends_on: [hub]
    environment: [SE_EVENT_BUS_HOST=hub]
    deploy: {replicas: 2}
