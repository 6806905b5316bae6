# verdict: accepted
services:
  frontend:
    image: example/webapp:2
    deploy:
      labels:
        com.example.description: "This label will appear on the web service"
