import os
import socket
from contextlib import closing
from pathlib import Path

import psycopg2
from flask import Flask, request

app = Flask(__name__)
password = Path("/run/secrets/db-password").read_text().strip()


def sql(text, *values):
    with closing(psycopg2.connect(host="db", user="postgres", password=password)) as db, db:
        cursor = db.cursor()
        cursor.execute(text, values)
        return [first for first, in cursor] if cursor.description else []


@app.cli.command()
def migrate():
    sql("create table if not exists links (url text)")


@app.get("/")
def about():
    return f"Links {os.environ['RELEASE']} on {socket.gethostname()}\n"


@app.get("/links")
def links():
    return sql("select url from links")


@app.post("/links")
def add():
    return sql("insert into links values (%s) returning url", request.form["url"]), 201
