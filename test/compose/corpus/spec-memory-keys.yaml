# verdict: accepted
services:
  app:
    image: example/app:1
    mem_limit: 512m
    mem_reservation: 256m
    mem_swappiness: 60
    memswap_limit: 1g
    oom_kill_disable: true
    oom_score_adj: -500
    pids_limit: 10
    shm_size: 64M
