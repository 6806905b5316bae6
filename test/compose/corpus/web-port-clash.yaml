# verdict: refused
# values: 3:37
services:
  a: {image: "example/a:1", ports: ["8080:80"]}
  b: {image: "example/b:1", ports: ["8080:81"]}
