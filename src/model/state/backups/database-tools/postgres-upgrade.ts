// The commands of a major upgrade, which run in the old or the new container of a PostgreSQL.
// See docs/design/storage.md#upgrading-postgresql.

import { postgres } from "./postgres.ts";
import { sharedFunctions } from "./shell.ts";

/** The real `pg_hba.conf` has this name while rules that reject all clients take its place. */
export const savedRulesName = "pg_hba.conf.before-upgrade";

const loopback = ["127.0.0.0/8", "::1/128"];
/** The rules have no negation, and health checks often log in through the loopback address. */
const allButLoopback =
  "0.0.0.0/2 64.0.0.0/3 96.0.0.0/4 112.0.0.0/5 120.0.0.0/6 124.0.0.0/7 126.0.0.0/8 128.0.0.0/1 2000::/3 8000::/1".split(
    " ",
  );

/** `isShared`: other programs have the server's loopback address too, as in a pod. */
type Network = { readonly isShared: boolean };

/**
 * - `each_database` gives a script to psql in every database.
 * - `reload` returns once new sessions get the new rules.
 * - `write_fence` can be repeated, and fails if the rules are no file of the data directory.
 */
const functions = ({ isShared }: Network) => String.raw`
export PGOPTIONS='-c statement_timeout=0 -c client_min_messages=error' PGCLIENTENCODING=UTF8
data=$(query 'show data_directory') || exit
rules=$data/pg_hba.conf
saved=$data/${savedRulesName}
rejected='${[...allButLoopback, ...(isShared ? loopback : [])].join(" ")}'
warn() { printf 'warning: %s\n' "$*"; }
is() { [ "$(query "select $1")" = t ]; }
each_database() {
  oids=$(query 'select oid from pg_database where datallowconn order by datname') || exit
  for oid in $oids; do
    name=$(query "select datname from pg_database where oid = $oid") || exit
    printf '%s\n' "$1" | PGDATABASE=$name psql -XwAtq -F ' ' -v ON_ERROR_STOP=1 || exit
  done
}
await() {
  tries=0
  until is "$1"; do
    [ $((tries += 1)) -lt 60 ] || fail "$2"
    sleep 1
  done
}
reload() {
  before=$(query 'select extract(epoch from pg_conf_load_time()), pg_reload_conf()' | cut -d '|' -f 1)
  await "extract(epoch from pg_conf_load_time())::text <> '$before'" 'PostgreSQL does not reload its rules.'
}
can_fence() {
  [ "$(query 'show hba_file')" = "$rules" ] && [ ! -L "$rules" ] && ! grep -qsF " $rules " /proc/mounts
}
write_fence() {
  { [ -e "$saved" ] || ln "$rules" "$saved"; } && cp -p "$saved" "$rules.new" && {
    echo "# An upgrade keeps clients out. The real file is $saved."
    for range in $rejected; do echo "host all all $range reject"; done
    cat "$saved"
  } >"$rules.new" && mv -f "$rules.new" "$rules"
}
`;

/** Prints the major version, the size in bytes, whether clients can be kept out, and warnings. */
const inspect = `
need pg_dumpall; need tar
refuse() { ! is "$1" || fail "$2"; }
refuse "pg_is_in_recovery()" 'It is a standby.'
refuse "current_setting('synchronous_standby_names') <> ''" 'It waits for standbys. Reset synchronous_standby_names.'
refuse "exists (select from pg_prepared_xacts)" 'It has prepared transactions, which a dump lacks. End those in pg_prepared_xacts.'
refuse "exists (select from pg_subscription where subenabled)" 'Its subscriptions would write after the dump. Disable them.'
refuse "exists (select from pg_tablespace where spcname !~ '^pg_')" 'It has tablespaces. Move their tables to pg_default, and drop them.'
refuse "exists (select from pg_database where not datallowconn and datname <> 'template0')" 'A dump lacks the databases that have ALLOW_CONNECTIONS false. Allow connections to them.'
if [ -L "$data/pg_wal" ] || grep -qsF " $data/pg_wal " /proc/mounts; then
  fail 'Its pg_wal is outside its data directory. Move it there.'
fi
echo "major=$(query 'show server_version_num' | sed 's/....$//')"
echo "bytes=$(query 'select sum(pg_database_size(oid)) from pg_database')"
! can_fence || echo fence=yes
! is "exists (select from pg_replication_slots)" || warn 'its replication slots are not carried over, so its standbys and subscribers have to start anew'
! is "current_setting('archive_mode') <> 'off'" || warn 'its log starts anew, and repeats the file names that are in its archive'
`;

const sessions = "from pg_stat_activity where client_port is not null and pid <> pg_backend_pid()";

/** Changes when the rules are read again, or a client has come through. */
const stamp = `
query "select extract(epoch from pg_conf_load_time()), count(*) ${sessions} and client_addr <<= any ('{$(echo $rejected | tr ' ' ,)}'::inet[])"
`;

/** The server keeps the fence in memory. Its files are as before, so nothing has to remove it. */
const fence = `
trap '' TERM HUP PIPE
if can_fence; then
  trap 'mv -f "$saved" "$rules"' EXIT
  write_fence || exit
  reload
fi
old=$(query "select string_agg(pid::text, ',') ${sessions}")
query "select pg_terminate_backend(pid) ${sessions}" >/dev/null
await "not exists (select ${sessions} and pid = any ('{$old}'))" 'Its sessions do not end.'
${stamp}`;

/** Each line has a file, a name and a quoted value. Included files of the data directory are merged. */
const readSettings = String.raw`
[ "$(query 'show config_file')" != "$data/postgresql.conf" ] ||
  sed -n "s|^[[:space:]]*\(include[a-z_]*\)[[:space:]=]*\('/[^']*'\).*|postgresql.conf \1 \2|p" "$data/postgresql.conf"
psql -XwAt -F ' ' -d template1 -v ON_ERROR_STOP=1 <<'SQL'
select distinct on (is_auto, lower(name))
  case when is_auto then 'postgresql.auto.conf' else 'postgresql.conf' end, lower(name),
  '''' || replace(replace(replace(setting, E'\\', E'\\\\'), '''', ''''''), E'\n', E'\\n') || ''''
from (select *, sourcefile like '%/postgresql.auto.conf' as is_auto from pg_file_settings) as settings
where position(current_setting('data_directory') || '/' in sourcefile) = 1
  and lower(name) not in ('data_directory', 'hba_file', 'ident_file')
order by is_auto, lower(name), seqno desc
SQL
`;

/** A setting that the new version lacks would keep it from starting. */
const writeSettings = String.raw`
while read -r file name value; do
  case $name in
    *.* | include*) ;;
    *) is "current_setting('$name', true) is not null" </dev/null ||
      { warn "the new version has no setting $name, so $name = $value is left out"; continue; } ;;
  esac
  present="(select setting from pg_file_settings where lower(name) = '$name' order by seqno desc limit 1)"
  if [ "$file" = postgresql.conf ] && is "$present = E$value" </dev/null; then continue; fi
  printf '%s = %s\n' "$name" "$value" >>"$data/$file" || exit
done
! command -v postgres >/dev/null || postgres -C port -D "$data" >/dev/null
`;

/** `PG_VERSION` only keeps the archive from being empty, which tar refuses. */
const readFiles = `
cd "$data" || exit
set --
for file in pg_hba.conf pg_ident.conf *.crt *.key *.pem *.crl; do [ ! -f "$file" ] || set -- "$@" "./$file"; done
tar -chf - PG_VERSION "$@"
`;

/** This fence is in the files, so that it outlasts restarts until the upgrade has succeeded. */
const writeFiles = `
cd "$data" && tar -xf - --exclude PG_VERSION && cat >/dev/null || exit
for file in pg_hba.conf pg_ident.conf *.crt *.key *.pem *.crl; do
  [ ! -f "$file" ] || chown "$(stat -c %u:%g PG_VERSION)" "$file" || exit
done
! can_fence || write_fence
`;

/** The tables of an extension differ between its versions. */
const summarize = String.raw`
summarize() {
  query "select 'role ' || rolname from pg_roles where rolname !~ '^pg_'" || exit
  each_database "set search_path = pg_catalog;
select 'database', current_database();
select current_database() || ':', 'extension', extname from pg_extension;
select current_database() || ':', count(*), 'large objects' from pg_largeobject_metadata;
select format(case relkind
    when 'r' then 'select %L, ''with'', count(*), ''rows'' from only %s'
    when 'S' then 'select %L, ''at'', last_value, is_called from %s'
    else 'select %L' end,
  current_database() || ': ' || c.oid::regclass, c.oid::regclass)
from pg_class c join pg_namespace n on n.oid = relnamespace
where relkind in ('r', 'S', 'p', 'v', 'm', 'f') and nspname !~ '^(pg_|information_schema$)'
  and not exists (select from pg_depend where classid = 'pg_class'::regclass and objid = c.oid and deptype = 'e')
\\gexec"
}
`;

/** The image's entrypoint may have created more than the old server had. */
const compare = (major: number) => String.raw`${summarize}
is "current_setting('server_version_num')::int >= ${(major + 1) * 10_000}" </dev/null ||
  fail "It runs PostgreSQL $(query 'show server_version' </dev/null), which is no later major version."
{ (summarize </dev/null) && echo && cat; } | LC_ALL=C awk '
  !old { if ($0 == "") old = 1; else loaded[$0]; next }
  { total += 1 }
  !($0 in loaded) && ++missing <= 3 { list = list (list ? "; " : "") $0 }
  END {
    if (!total) print "error: The contents were not listed."
    else if (missing) print "error: It lacks " list (missing > 3 ? "; and " missing - 3 " more" : "") "."
    exit !total || missing
  }' || exit
each_database analyze </dev/null
`;

/** Follows the dump, which omits this privilege where it was the default, as until version 14. */
const grants = String.raw`
each_database "select E'\\\\connect ' || quote_ident(current_database()) || E'\\nGRANT CREATE ON SCHEMA public TO PUBLIC;'
from pg_namespace where nspname = 'public' and has_schema_privilege('public', oid, 'create')"
`;

/** Each exits with 0, or prints why it has failed. Those that write read standard input. */
export function listUpgradeCommands(network: Network) {
  const start = `${sharedFunctions}{${postgres.setup}${functions(network)}} </dev/null\n`;
  const toArgv = (script: string) => ["/bin/sh", "-c", start + script];
  return {
    inspect: toArgv(inspect),
    fence: toArgv(fence),
    stamp: toArgv(stamp),
    grants: toArgv(grants),
    summarize: toArgv(`${summarize}summarize`),
    compare: (major: number) => toArgv(compare(major)),
    readSettings: toArgv(readSettings),
    writeSettings: toArgv(writeSettings),
    readFiles: toArgv(readFiles),
    writeFiles: toArgv(writeFiles),
    reload: toArgv("reload"),
  };
}
