# verdict: refused
# values: 4:5
services:
  a:
    image: example/a:1
    image: example/a:2
