# verdict: accepted
services:
  backend:
    image: example/database:1
    volumes:
      - db-data:/etc/data
      - shared:/shared
      - named:/named
volumes:
  db-data:
    external: true
  shared:
    name: "my-app-data"
  named:
    driver: local
