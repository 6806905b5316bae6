# verdict: refused
# values: 3:3, 4:16
services:
  a: {extends: b, image: "example/a:1"}
  b: {extends: c}
  c: {extends: {service: a}}
