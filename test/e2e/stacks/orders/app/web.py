from flask import Flask

from common import record_start, sql, version

app = Flask(__name__)
record_start("web")


@app.get("/")
def last_order():
    sql("select max(id) from orders")
    return {"version": version}


@app.post("/")
def take_order():
    [order] = sql("insert into orders (taken_by) values (%s) returning id", version)
    return {"version": version, "order": order}
