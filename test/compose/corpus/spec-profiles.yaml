# verdict: accepted
services:
  web:
    image: example/web:1
  test:
    image: example/test:1
    profiles:
      - test
  coverage:
    image: example/coverage:1
    build: ./coverage
    profiles:
      - test
