services:
  books:
    image: example/books:1.4
    environment:
      - UMASK=002
    volumes:
      - ${STORAGE:-/srv}/books/data:/library
    ports:
      - 8083:8083
    container_name: books-app
    restart: unless-stopped
