# verdict: accepted
services:
  one:
    image: example/app:1
    label_file: ./app.labels
  two:
    image: example/app:1
    label_file:
      - ./app.labels
      - ./additional.labels
