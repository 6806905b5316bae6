# verdict: refused
# keys: 8:5 isolation
services:
  web:
    image: alpine:3.20
    init: true
    ipc: shareable
  win:
    image: alpine:3.20
    isolation: process
