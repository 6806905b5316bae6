# verdict: accepted
services:
  map:
    image: example/app:1
    sysctls:
      net.core.somaxconn: 1024
      net.ipv4.tcp_syncookies: 0
  list:
    image: example/app:1
    sysctls:
      - net.core.somaxconn=1024
