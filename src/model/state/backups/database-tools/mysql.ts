// Dumps and loads MariaDB and MySQL.

import { awkFail, type DatabaseScripts, truncatedDump } from "./shell.ts";

/**
 * Logs in as root, or else as the configured user, because root's password may be random.
 * MariaDB's image takes the variables of both, and prefers its own.
 */
const setup = `
client=mysql dumper=mysqldump
if command -v mariadb >/dev/null; then client=mariadb; fi
if command -v mariadb-dump >/dev/null; then dumper=mariadb-dump; fi
need $client
unset MYSQL_HOST
query() { $client -h localhost -u "$user" -NBr -e "$1"; }
try() {
  user=$1
  export MYSQL_PWD="$2"
  [ -n "$user" ] || return 1
  version=$(query 'select version()' 2>&1) && return
  refusal="$refusal $version"
  return 1
}
refusal= is_root=yes
root=$(setting MARIADB_ROOT_USER MYSQL_ROOT_USER)
[ -n "$root" ] || root=root
if ! try "$root" "$(setting MARIADB_ROOT_PASSWORD MYSQL_ROOT_PASSWORD)"; then
  is_root=
  try "$(setting MARIADB_USER MYSQL_USER)" "$(setting MARIADB_PASSWORD MYSQL_PASSWORD)" ||
    fail "Cannot log in with MYSQL_ROOT_PASSWORD, MYSQL_USER or their MARIADB_ forms.$refusal"
fi
`;

const systemDatabases = "'mysql', 'sys', 'information_schema', 'performance_schema'";

/**
 * A user sees only its own databases, so they are counted against the server's directories.
 * Reading MySQL's GTIDs would lock all tables, and reading tablespaces needs a global privilege.
 */
const dump = `
need $dumper
unsafe=$(query "select concat(table_schema, '.', table_name, ' (', engine, ')')
  from information_schema.tables join information_schema.engines using (engine)
  where transactions <> 'YES' and engine <> 'MEMORY' and table_schema not in (${systemDatabases})
  limit 1") || exit
[ -z "$unsafe" ] ||
  fail "The table $unsafe has no transactions, so a dump would not be consistent. Convert it to InnoDB."
set -- -h localhost -u "$user" --single-transaction --routines --events --hex-blob --no-tablespaces
case $version in *MariaDB*) ;; *) set -- "$@" --set-gtid-purged=OFF ;; esac
if [ -n "$is_root" ]; then $dumper "$@" --all-databases; exit; fi
names=$(query "select schema_name from information_schema.schemata where schema_name not in (${systemDatabases})") || exit
directory=$(query 'select @@datadir') && cd "$directory" || exit
stored=$(ls -d -- */ | grep -cvxE '(mysql|sys|performance_schema|lost[+]found|#.*)/')
IFS='
'
set -f
[ "$stored" -le "$(printf '%s' "$names" | grep -c '')" ] ||
  fail "The user $user cannot read all $stored databases. Set MYSQL_ROOT_PASSWORD to the password of root."
$dumper "$@" --databases $names || exit
limit "It has no accounts, because the password of root is not known."
`;

/**
 * Drops each database before it is filled, since the image's init scripts have run again. Leaves out
 * the GTIDs, which a new server refuses. A dump without comments has no last line to check.
 */
const rewrite = String.raw`
${awkFail}
/^-- (MySQL|MariaDB) dump / { complete = 0; commented = 1 }
/^-- Dump completed/ { complete = 1 }
/^CREATE DATABASE .*\140/ && !/\140(mysql|sys)\140/ {
  match($0, /\140.*\140/)
  print "DROP DATABASE IF EXISTS " substr($0, RSTART, RLENGTH) ";"
}
/^SET @@GLOBAL.GTID_PURGED/ { skipping = 1 }
skipping { skipping = !/;$/; next }
/^SET @@SESSION.SQL_LOG_BIN/ { next }
{ print }
END { if (commented && !complete) fail("${truncatedDump}") }
`;

/** MariaDB's image gives its health check a new password in each new data directory. */
const load = `
before= after=
if [ -n "$is_root" ]; then
  after='FLUSH PRIVILEGES;'
  if [ -n "$(query "show tables from mysql like 'global_priv'")" ]; then
    before="CREATE TEMPORARY TABLE mysql.kept AS SELECT * FROM mysql.global_priv WHERE User = 'healthcheck';"
    after="REPLACE INTO mysql.global_priv SELECT * FROM mysql.kept; $after"
  fi
fi
target=$(setting MARIADB_DATABASE MYSQL_DATABASE)
rewrite() { echo "$before" && LC_ALL=C awk '${rewrite}' && echo "$after"; }
run() { $client -h localhost -u "$user" --binary-mode --max-allowed-packet=1G --database="$target"; }
pipe rewrite run && exit
[ -n "$is_root" ] || echo "If $user lacks a privilege, set MYSQL_ROOT_PASSWORD and restore again." >&2
exit 1
`;

const probe = `
[ "$(query 'select @@skip_networking + 0')" = 0 ] || fail "The server is still being initialized."
`;

export const mysql: DatabaseScripts = { setup, dump, load, probe };
