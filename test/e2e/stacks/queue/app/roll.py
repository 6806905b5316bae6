import os
import socket
import sys

from redis import Redis

redis = Redis.from_url(os.environ["RQ_REDIS_URL"])

if __name__ == "__main__":
    redis.rpush(sys.argv[1], socket.gethostname())
