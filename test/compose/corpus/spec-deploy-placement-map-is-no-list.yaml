# verdict: refused
# values: 7:11
services:
  frontend:
    image: example/webapp:2
    deploy:
      placement:
        constraints:
          disktype: ssd
