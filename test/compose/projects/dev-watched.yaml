# refused: keeps running next to the sources
services:
  site:
    build: .
    develop:
      watch: [{path: ./src, action: sync, target: /app/src}]
