# verdict: accepted
services:
  app:
    image: example/app:1
    dns: 8.8.8.8
    dns_search: example.com
    domainname: example.com
