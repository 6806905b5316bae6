import socket
import time

from roll import redis


def square(number):
    time.sleep(0.5)
    redis.sadd("worked", socket.gethostname())
    redis.incrby("sum", number * number)
