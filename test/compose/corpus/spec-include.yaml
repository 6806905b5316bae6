# verdict: accepted
include:
  - ./other/compose.yaml
services:
  app:
    image: example/app:1
