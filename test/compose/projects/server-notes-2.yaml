services:
  notes:
    image: example/notes:1.4
    platform: linux/amd64
    volumes:
      - ${STORAGE:-/srv}/notes/data:/notes
      - ./notes.env:/etc/notes.d/notes.env:ro
    ports:
      - 5230:5230
    networks:
      - inner
    restart: unless-stopped
networks:
  inner:
    driver: bridge
