# By default a Sentinel announces its socket's address, which other nodes cannot reach.
cat >/tmp/sentinel.conf <<END
sentinel announce-ip $SKEIN_TASK_ADDRESS
sentinel resolve-hostnames yes
sentinel monitor main master.1 6379 2
sentinel down-after-milliseconds main 3000
sentinel failover-timeout main 10000
END
exec redis-server /tmp/sentinel.conf --sentinel
