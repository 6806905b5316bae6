services:
  books:
    image: example/books:1.4
    environment:
      - UMASK=002
      - KEY_FILE=/run/secrets/key
    volumes:
      - ./data:/library
      - ./src:/app/src:cached
    secrets:
      - key
    ports:
      - 8083:8083
    container_name: books-app
secrets:
  key:
    file: ./key.txt
