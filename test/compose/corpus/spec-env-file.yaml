# verdict: accepted
services:
  one:
    image: example/app:1
    env_file: .env.app
  two:
    image: example/app:1
    env_file:
      - ./a.env
      - ./b.env
  three:
    image: example/app:1
    env_file:
      - path: ./default.env
      - path: ./override.env
        required: false
      - path: ./literal.env
        format: raw
