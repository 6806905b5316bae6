# verdict: accepted
services:
  a:
    image: example/app:1
    pull_policy: missing
  b:
    image: example/app:1
    pull_policy: always
