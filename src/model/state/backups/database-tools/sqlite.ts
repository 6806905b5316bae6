// Dumps and loads the SQLite database `$file`.

import { awkFail, type DatabaseScripts, truncatedDump } from "./shell.ts";

/** `quoted` prints a path as the argument of a dot command. */
const setup = String.raw`
need sqlite3
sql() { sqlite3 -init /dev/null -batch -bail -cmd '.timeout 60000' "$@"; }
quoted() { printf '"%s"' "$(printf %s "$1" | sed 's/["\\]/\\&/g')"; }
`;

/** Outside a transaction, `.backup` starts again after each write. */
const dump = `
[ -s "$file" ] || fail "The database $file does not exist."
sql "$file" 'begin; select 1 from sqlite_master limit 1' ".backup $(quoted "$dump")" >/dev/null
`;

/** Without its last line, the output of `.dump` would load as an empty database. */
const requireCommit = `
${awkFail}
{ print }
/./ { last = $0 }
END { if (last != "COMMIT;") fail("${truncatedDump}") }
`;

/** Takes a copy of the file, which begins with `SQLit`, or SQL. Checks it before it replaces anything. */
const load = String.raw`
copy=$file.skein-load
clean() { rm -f "$copy" "$copy-journal" "$copy-wal" "$copy-shm"; }
trap clean EXIT
clean
statements() { LC_ALL=C awk '${requireCommit}'; }
case $start in
  '\123\121\114\151\164') cat >"$copy" ;;
  *) pipe statements 'sql "$copy" >/dev/null' ;;
esac || exit
verdict=$(sql "$copy" 'pragma quick_check(1)' 2>&1)
[ "$verdict" = ok ] || fail "The dump is damaged. Restore an earlier backup. $verdict"
sql "$file" ".restore $(quoted "$copy")"
`;

export const sqlite: DatabaseScripts = { setup, dump, load, probe: "" };
