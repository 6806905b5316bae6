# verdict: accepted
x-custom:
  foo: [bar, zot]
x-logging: &logging
  driver: json-file
  options:
    max-size: "10m"
services:
  webapp:
    image: example/webapp:1
    x-foo: bar
    logging: *logging
