"""Writes to the replica set, watches each member, and serves what it has seen as JSON."""
import itertools
import json
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from threading import Thread

from pymongo import MongoClient
from pymongo.errors import PyMongoError

members = ["mongo1", "mongo2", "mongo3"]
writes = []
changes = []


def now_ms():
    return round(time.time() * 1000)


def write():
    client = MongoClient(members, replicaSet="rs0", w="majority", retryWrites=True)
    for number in itertools.count():
        entry = {"id": number, "atMs": now_ms()}
        try:
            client.shop.orders.insert_one({"_id": number})
        except PyMongoError as error:
            entry["error"] = repr(error)
        writes.append({**entry, "tookMs": now_ms() - entry["atMs"]})
        time.sleep(0.1)


def watch(member):
    client = MongoClient(
        member, directConnection=True, serverSelectionTimeoutMS=500, socketTimeoutMS=10000
    )
    last = None
    while True:
        try:
            hello = client.admin.command("hello")
            is_primary, is_secondary = hello["isWritablePrimary"], hello["secondary"]
            role = "primary" if is_primary else "secondary" if is_secondary else "recovering"
        except PyMongoError:
            role = "down"
        if role != last:
            changes.append({"member": member, "role": role, "atMs": now_ms()})
        last = role
        time.sleep(0.1)


class Report(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps({"writes": writes, "changes": changes}).encode())


Thread(target=write, daemon=True).start()
for name in members:
    Thread(target=watch, args=[name], daemon=True).start()
HTTPServer(("", 8080), Report).serve_forever()
