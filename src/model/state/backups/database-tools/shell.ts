// The shell functions that the scripts of all databases share. They need only a POSIX shell.

/** Each is a shell script, which can use the functions below and those of its `setup`. */
export type DatabaseScripts = {
  /** Runs before each of the others. */
  readonly setup: string;
  /** Prints the dump. That of SQLite writes the file `$dump`. */
  readonly dump: string;
  /** Encloses `setup` and `dump`. */
  readonly wrapDump?: (script: string) => string;
  /** Reads an uncompressed dump, whose first bytes are in `$start` as octal escapes. */
  readonly load: string;
  readonly probe: string;
};

/** Begins a line of output that says what a dump lacks. */
export const limitPrefix = "limit of the dump: ";

/** The exit status of a command whose image lacks a program, as a shell has it. */
export const missingProgramStatus = 127;

/**
 * - `setting` prints the first of some variables that is set, or the file that `NAME_FILE` names.
 * - `pipe` runs two commands as a pipeline with `pipefail`, which not every shell has.
 * - `unpack` gives its input to a command, and decompresses it if necessary.
 * - `initializing` finds the temporary servers that listen on a port, unlike those of the official
 *   images of PostgreSQL, MariaDB and MySQL.
 */
export const sharedFunctions = String.raw`
fail() { printf 'error: %s\n' "$*" >&2; exit 1; }
limit() { printf '${limitPrefix}%s\n' "$*" >&2; }
need() { command -v "$1" >/dev/null || { printf 'error: The image lacks the program %s.\n' "$1" >&2; exit ${missingProgramStatus}; }; }
setting() {
  for name; do
    eval "value=\$$name path=\$$name"_FILE
    if [ -n "$value" ]; then printf %s "$value"; return; fi
    if [ -n "$path" ]; then cat "$path"; return; fi
  done
}
pipe() {
  { failed=$({ { (eval "$1") || echo 1 >&3; } | { (eval "$2") >&4 || echo 2 >&3; }; } 3>&1); } 4>&1
  [ -z "$failed" ]
}
unpack() {
  start=$(dd bs=1 count=5 2>/dev/null | od -An -v -to1 | sed 's/  */\\/g')
  case $start in
    '') fail "The dump is empty." ;;
    '\037\213'*) next="pipe 'gzip -dc' 'unpack $1'" ;;
    '\050\265\057\375'*) next="pipe 'zstd -dc' 'unpack $1'" ;;
    '\375\067\172\130\132') next="pipe 'xz -dc' 'unpack $1'" ;;
    '\102\132\150'*) next="pipe 'bzip2 -dc' 'unpack $1'" ;;
    *) next=$1 ;;
  esac
  pipe 'printf "$start" && cat' "$next"
}
initializing() {
  grep -qs -e 'bitnami/scripts/[a-z-]*/setup[.]sh' -e 'entrypoint-temp-mongod[.]pid' /proc/[0-9]*/cmdline
}
`;

/** An awk function. `END` still runs after it, and must then do nothing. */
export const awkFail = `function fail(message) { print "error: " message | "cat >&2"; failed = 1; exit 1 }`;

export const truncatedDump = "The dump is incomplete. Restore an earlier backup.";
