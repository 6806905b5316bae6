# verdict: refused
# values: 3:12, 4:15
services:
  a:
    image: Example/App:1
    volumes: ["missing:/data"]
