# Inserts numbered rows through the Service, each on a new connection, and prints each attempt.

import itertools
import json
import threading
import time

import psycopg2


def insert(attempt):
    try:
        connection = psycopg2.connect(host="db", user="postgres", connect_timeout=2)
        connection.autocommit = True
        cursor = connection.cursor()
        cursor.execute("select pg_read_file('/proc/sys/kernel/hostname')")
        attempt["server"] = cursor.fetchone()[0].strip()
        cursor.execute("insert into rows values (%s)", [attempt["id"]])
        attempt["isAcknowledged"] = True
        connection.close()
    except psycopg2.Error:
        pass


for number in itertools.count(1):
    attempt = {"id": number}
    # A query to a server without power may never end.
    thread = threading.Thread(target=insert, args=[attempt], daemon=True)
    thread.start()
    thread.join(5)
    print(json.dumps({**attempt, "atMs": round(time.time() * 1000)}), flush=True)
    time.sleep(0.1)
