services:
  panel:
    image: example/panel:1
    cpus: ${CPUS:-0}
    mem_limit: ${MEMORY:-0}
    privileged: no
    mac_address: 02:00:00:0a:0b:0c
