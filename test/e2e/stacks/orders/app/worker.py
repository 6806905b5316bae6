import time

from common import record_start, sql, version

record_start("worker")
while True:
    sql("update orders set shipped_by = %s where shipped_by is null", version)
    time.sleep(0.5)
