# verdict: accepted
services:
  app:
    image: example/app:1
    tmpfs:
      - /data:mode=755,uid=1009,gid=1009
      - /run
