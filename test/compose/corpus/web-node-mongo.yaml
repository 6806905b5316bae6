# verdict: accepted
services:
  api:
    image: example/api:2.1
    environment:
      - NODE_ENV=production
      - MONGO_URL=mongodb://mongo:27017/app
    ports:
      - "3000:3000"
    links:
      - mongo
  mongo:
    image: mongo:7
    volumes:
      - mongo:/data/db
    ports:
      - "127.0.0.1:27017:27017"
volumes:
  mongo:
