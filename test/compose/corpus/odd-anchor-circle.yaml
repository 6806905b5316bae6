# verdict: refused
# values: 4:13
services:
  a: &a
    image: example/a:1
    x-self: *a
