# verdict: accepted
services:
  Web_App:
    image: example/a:1
