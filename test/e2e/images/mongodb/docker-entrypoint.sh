#!/bin/bash -e
[[ $1 != -* ]] || set -- mongod "$@"
[ "$1" = mongod ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  file=$MONGO_INITDB_ROOT_PASSWORD_FILE
  [ -z "$file" ] || export MONGO_INITDB_ROOT_PASSWORD=$(<"$file")
  chown -R mongodb /data/db /data/configdb
  exec setpriv --reuid mongodb --regid mongodb --clear-groups "$0" "$@"
fi
if [ -n "$MONGO_INITDB_ROOT_USERNAME" ]; then
  set -- "$@" --auth
  if [ ! -e /data/db/WiredTiger ]; then
    mongod --bind_ip 127.0.0.1 --pidfilepath /tmp/docker-entrypoint-temp-mongod.pid &
    until (: </dev/tcp/127.0.0.1/27017) 2>/dev/null; do kill -0 $!; sleep 0.2; done
    mongo-eval localhost 'from os import environ as e
client.admin.command("createUser", e["MONGO_INITDB_ROOT_USERNAME"], pwd=e["MONGO_INITDB_ROOT_PASSWORD"], roles=["root"])'
    shopt -s nullglob
    for file in /docker-entrypoint-initdb.d/*.sh; do . "$file"; done
    kill $!
    wait
  fi
fi
[[ $* = *--bind_ip* ]] || set -- "$@" --bind_ip_all
exec "$@"
