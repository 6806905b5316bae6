# verdict: refused
# values: 3:20
services:
  web:
    image: "webapp:${TAG:?set TAG to a version}"
