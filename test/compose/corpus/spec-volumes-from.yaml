# verdict: refused
# values: 5:9, 6:9
services:
  app:
    image: example/app:1
    volumes_from:
      - other
      - other:ro
  other:
    image: example/other:1
