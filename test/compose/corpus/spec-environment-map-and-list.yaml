# verdict: accepted
services:
  one:
    image: example/app:1
    environment:
      RACK_ENV: development
      SHOW: "true"
      USER_INPUT:
  two:
    image: example/app:1
    environment:
      - RACK_ENV=development
      - SHOW=true
      - USER_INPUT
