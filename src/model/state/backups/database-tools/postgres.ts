// Dumps and loads PostgreSQL.

import { awkFail, type DatabaseScripts, truncatedDump } from "./shell.ts";

/**
 * A variable file that is shared with the clients may name another server, so only the socket is
 * used. In Bitnami's image, the configured user is no superuser unless it is `postgres`.
 */
const setup = String.raw`
need psql
unset PGHOST PGHOSTADDR PGSERVICE PGDATABASE
if [ -r "$PGDATA/postmaster.pid" ]; then
  export PGPORT="$(sed -n 4p "$PGDATA/postmaster.pid")" PGHOST="$(sed -n 5p "$PGDATA/postmaster.pid")"
fi
user=$(setting POSTGRESQL_USERNAME POSTGRESQL_USER POSTGRES_USER POSTGRES_USERNAME)
[ -n "$user" ] || user=postgres
query() { psql -XwAt -d template1 -c "$1"; }
try() {
  export PGUSER="$1" PGPASSWORD="$2"
  answer=$(query 'show is_superuser' 2>&1) && printf '%s\n' "$answer" | grep -qx on && return
  refusal="$refusal $answer"
  return 1
}
refusal=
try "$user" "$(setting POSTGRESQL_PASSWORD POSTGRES_PASSWORD PGPASSWORD)" ||
  try postgres "$(setting POSTGRESQL_POSTGRES_PASSWORD POSTGRES_POSTGRES_PASSWORD)" ||
  fail "Found no superuser of PostgreSQL in POSTGRES_USER and POSTGRES_PASSWORD.$refusal"
`;

const dump = `
pg_dumpall -w --clean --if-exists
`;

/**
 * As a container's first process, the server adopts orphans. If a signal has ended one, it assumes a
 * crash, and drops all connections. So the SIGTERM that cancels a dump ends only `cat`. The other
 * programs then fail to write, and each is reaped by its own parent.
 */
const wrapDump = (script: string) => `
trap '' TERM PIPE
write() {${script}}
pipe write 'trap - TERM; exec cat'
`;

/**
 * Rewrites a dump so that no error is expected of it, and psql can stop at the first. A new server
 * already has a role, a database and whatever the image's init scripts create. So each database is
 * dropped before it is filled, existing roles are kept, and the statements of `--clean` are left out.
 * The start of a single database's dump is held until it shows whether it creates that database.
 * TimescaleDB refuses the statements for its own tables outside its restore mode.
 */
const rewrite = String.raw`
${awkFail}
function drop(name) {
  name = " WHERE pg_catalog.quote_ident(datname) = " name ";"
  print "UPDATE pg_catalog.pg_database SET datistemplate = false" name
  print "SELECT pg_catalog.pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity" name
}
function begin(database) {
  print "SELECT coalesce(min(pg_get_userbyid(datdba)::text), current_user) AS owner FROM pg_database WHERE datname = :\047target\047 \\gset"
  drop("pg_catalog.quote_ident(:\047target\047)")
  print "DROP DATABASE IF EXISTS :\"target\";"
  print "CREATE DATABASE :\"target\" TEMPLATE template0 OWNER :\"owner\";"
  print "\\connect " database
  printf "%s", held
  begun = 1
}
copying { print; if ($0 == "\\.") copying = 0; next }
!kind && /^-- PostgreSQL database (cluster )?dump$/ { kind = $0; if (/cluster/) begin("postgres") }
!kind && NR > 20 { exit }
/^-- PostgreSQL database dump$/ { cleaning = 1 }
/^-- (Data for )?Name: .*; Type: / {
  cleaning = 0
  creates = /; Type: DATABASE;/
  if (!begun) begin(creates ? "template1" : ":\"target\"")
}
$0 == kind " complete" { complete = 1; if (!begun) begin(":\"target\"") }
/^-- (Drop |Roles$)/ && !connected { cleaning = 1 }
/^\\connect / { connected = 1 }
cleaning && /^DROP / { next }
cleaning && /^ALTER / && !/^ALTER (ROLE|TABLESPACE) / { next }
cleaning && /^CREATE ROLE .*;$/ {
  $0 = "DO $skein$BEGIN " $0 " EXCEPTION WHEN duplicate_object THEN NULL; END$skein$;"
}
creates && /^CREATE DATABASE / {
  name = substr($0, 17, index($0, " WITH TEMPLATE = ") - 17)
  drop("$skein$" name "$skein$")
  print "DROP DATABASE IF EXISTS " name ";"
  creates = 0
}
$0 == "CREATE SCHEMA public;" { $0 = "CREATE SCHEMA IF NOT EXISTS public;" }
/^CREATE EXTENSION IF NOT EXISTS timescaledb WITH SCHEMA .*;$/ {
  timescale = substr($0, index($0, " WITH SCHEMA ") + 13)
  sub(/;$/, ".timescaledb", timescale)
  $0 = $0 "\nSELECT " timescale "_pre_restore();"
}
timescale && /^-- PostgreSQL database dump complete$/ {
  print "SELECT " timescale "_post_restore();"
  timescale = ""
}
/^COPY .* FROM stdin;$/ { copying = 1 }
{ if (begun) print; else held = held $0 "\n" }
END {
  if (!kind) fail("The file is no dump of pg_dump or pg_dumpall.")
  if (!complete) fail("${truncatedDump}")
}
`;

/** pg_restore turns the custom and tar formats, which begin with `PGDMP` and `toc.d`, into SQL. */
const load = String.raw`
target=$(setting POSTGRESQL_DATABASE POSTGRES_DB POSTGRES_DATABASE)
[ -n "$target" ] || target=$PGUSER
rewrite() { LC_ALL=C awk '${rewrite}'; }
run() { psql -Xwq -o /dev/null -v ON_ERROR_STOP=1 -v target="$target" -d template1; }
case $start in
  '\120\107\104\115\120' | '\164\157\143\056\144')
    pipe 'pg_restore --create -f - && cat >/dev/null' 'pipe rewrite run' ;;
  *) pipe rewrite run ;;
esac
`;

const probe = `
[ -n "$(query 'show listen_addresses')" ] || fail "PostgreSQL is still being initialized."
`;

export const postgres: DatabaseScripts = { setup, dump, wrapDump, load, probe };
