name: audit
services:
  check:
    image: ${IMAGE:-busybox:1.37}
    command: sh -c 'while true; do wget -q -O - http://api.bank/; sleep 5; done'
    stop_signal: SIGKILL
    networks: [partners]
networks:
  partners: {external: true}
