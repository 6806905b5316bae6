services:
  dokuwiki:
    ports:
      - "8080:80"
