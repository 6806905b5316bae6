# verdict: refused
# keys: 3:5 provider
# values: 2:3
services:
  database:
    provider:
      type: awesomecloud
      options:
        type: mysql
