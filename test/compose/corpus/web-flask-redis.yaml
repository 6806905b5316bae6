# verdict: accepted
services:
  web:
    build: {context: ., dockerfile: Dockerfile.dev, args: [A=1]}
    ports: ["8000:5000"]
  redis:
    image: "redis:alpine"
