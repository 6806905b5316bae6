# verdict: refused
# keys: 5:5 develop
services:
  app:
    image: example/app:1
    build: .
    develop:
      watch:
        - path: ./app
          action: sync
          target: /app
