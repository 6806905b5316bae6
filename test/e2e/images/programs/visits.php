<?php
// Counts each visit in Redis and in Postgres, over new connections, and prints both counts.
$redis = new Redis();
$redis->connect("cache");
$db = pg_connect("host=db.1 user=postgres");
$row = pg_query($db, "insert into visits default values returning id");
echo $redis->incr("visits"), " ", pg_fetch_result($row, 0, 0);
