# verdict: refused
# keys: 7:5 x-driver
services:
  web:
    image: example/web:1
    x-autoscale: {min: 1, max: 4, cpu: 50%}
    x-failover: {after: 30s}
    x-update: {strategy: blue-green}
    x-driver: process
x-context: prod
