# verdict: accepted
services:
  first:
    image: my-image:1
    environment: &env
      CONFIG_KEY: a
      EXAMPLE_KEY: b
  second:
    image: another-image:1
    environment:
      <<: *env
      AN_OVERRIDE: c
