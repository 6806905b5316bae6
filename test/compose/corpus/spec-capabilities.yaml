# verdict: accepted
services:
  app:
    image: example/app:1
    cap_add:
      - ALL
    cap_drop:
      - NET_ADMIN
      - SYS_ADMIN
