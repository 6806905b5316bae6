import os
from pathlib import Path

import psycopg2

version = int(Path("VERSION").read_text())
db = psycopg2.connect(os.environ["DATABASE_URL"])


def sql(text, *values):
    """Runs one transaction, and returns the first column of its result."""
    with db:
        cursor = db.cursor()
        cursor.execute(text, values or None)
        return [row[0] for row in cursor] if cursor.description else []


def record_start(program):
    sql("insert into starts select %s, %s, max(number) from migrations", program, version)
