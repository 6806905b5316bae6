#!/bin/bash -e
[ "$1" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  export POSTGRES_PASSWORD=${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}
  install -d -o postgres -g postgres -m 700 "$PGDATA"
  exec setpriv --reuid postgres --regid postgres --clear-groups "$0" "$@"
fi
if [ ! -e "$PGDATA/PG_VERSION" ]; then
  export PGUSER=${POSTGRES_USER:-postgres}
  database=${POSTGRES_DB:-$PGUSER}
  initdb --no-sync --encoding UTF8 --username "$PGUSER" --pwfile <(echo "$POSTGRES_PASSWORD")
  echo "host all all all scram-sha-256" >> "$PGDATA/pg_hba.conf"
  pg_ctl start --options "-c listen_addresses="
  [ "$database" = postgres ] || createdb "$database"
  shopt -s nullglob
  for file in /docker-entrypoint-initdb.d/*.sql; do psql -v ON_ERROR_STOP=1 -d "$database" -f "$file"; done
  pg_ctl stop
fi
exec "$@" -c 'listen_addresses=*' -c jit=off
