# verdict: accepted
services:
  app:
    image: example/app:1
    annotations:
      com.example.foo: bar
