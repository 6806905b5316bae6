services:
  notes:
    image: example/notes:${TAG:-2}
    platform: linux/amd64
    volumes:
      - ./data:/notes
      - ./src:/app/src:cached
    ports:
      - 5230:5230
