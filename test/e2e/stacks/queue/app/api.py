from flask import Flask
from rq import Queue, Worker

from roll import redis

app = Flask(__name__)


@app.post("/squares/<int:number>")
def enqueue(number):
    return Queue(connection=redis).enqueue("jobs.square", number).id, 202


@app.get("/")
def status():
    return {
        "came": redis.llen("came"),
        "left": redis.llen("left"),
        "sum": int(redis.get("sum") or 0),
        "worked": redis.scard("worked"),
        "workers": Worker.count(connection=redis),
    }
