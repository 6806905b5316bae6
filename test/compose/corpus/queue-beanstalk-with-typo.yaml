# verdict: refused
# keys: 4:5 port, 5:5 enviroment
services:
  queue:
    image: example/beanstalkd:1.13
    port: ["11300:11300"]
    enviroment: {A: 1}
