// Dumps and loads MongoDB. It uses only the database tools, because the shell differs by version.

import type { DatabaseScripts } from "./shell.ts";

/** The tools take a password from no variable, and their arguments are visible on the host. */
const setup = `
need mongoexport
user=$(setting MONGO_INITDB_ROOT_USERNAME MONGODB_ROOT_USER)
password=$(setting MONGO_INITDB_ROOT_PASSWORD MONGODB_ROOT_PASSWORD | sed "s/'/''/g")
[ -n "$user" ] || user=root
port=$(setting MONGODB_PORT_NUMBER)
[ -n "$port" ] || port=27017
tool() {
  set -- "$@" --uri "mongodb://127.0.0.1:$port/?directConnection=true&serverSelectionTimeoutMS=3000"
  if [ -z "$password" ]; then "$@"; return; fi
  "$@" --username "$user" --authenticationDatabase admin --config /dev/fd/5 5<<END
password: '$password'
END
}
options=$(tool mongoexport -d local -c startup_log --sort '{"$natural":-1}' --limit 1 -f cmdLine 2>&1) ||
  fail "Cannot read MongoDB with MONGO_INITDB_ROOT_USERNAME and MONGO_INITDB_ROOT_PASSWORD. $options"
`;

/**
 * Only a member of a replica set has an oplog. Without it, a dump is from one instant only if
 * nothing was written meanwhile. Locking the server instead would stop its writers without a bound.
 */
const dump = `
case $options in *'"replSet'*) tool mongodump --oplog --archive; exit ;; esac
need mongostat
count_writes() {
  counts=$(tool mongostat --noheaders --rowcount 1 \\
    -o metrics.document.inserted,metrics.document.updated,metrics.document.deleted 2>&1)
  echo $counts | grep -x '[0-9][0-9 ]*' || fail "Cannot count the writes to MongoDB. $counts"
}
before=$(count_writes) && tool mongodump --archive && after=$(count_writes) || exit
[ "$before" = "$after" ] ||
  fail "MongoDB was written to during the dump, which is then not consistent. Make the server a replica set of one member."
`;

/**
 * mongorestore ignores an oplog unless it is told of it, and fails if it is told of a missing one.
 * An archive begins with a list of its collections, in which the oplog has no database.
 * The users come first, in a pass of their own: replacing the user who is logged in ends the login.
 */
const load = String.raw`
archive=$(mktemp) || exit
trap 'rm -f "$archive"' EXIT
cat >"$archive" || exit
restore() { tool mongorestore --archive="$archive" --drop --stopOnError "$@"; }
[ -z "$password" ] || restore --nsInclude 'admin.system.*' || exit
if head -c 16777216 "$archive" | LC_ALL=C tr -c a-z . | grep -q 'db[.]\{7\}collection[.]\{5\}oplog[.]'
then restore --oplogReplay
else restore
fi
`;

export const mongodb: DatabaseScripts = { setup, dump, load, probe: "" };
