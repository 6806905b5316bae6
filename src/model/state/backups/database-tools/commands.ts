// The commands that dump, load and probe a database with its own tools, inside its container.
// They choose program and login there, from the variables of the official images and of Bitnami's,
// so no password leaves the container. Each exits with 0, or prints why it has failed.

import type { Database } from "../backup-status.ts";
import { mongodb } from "./mongodb.ts";
import { mysql } from "./mysql.ts";
import { postgres } from "./postgres.ts";
import { limitPrefix, sharedFunctions } from "./shell.ts";
import { sqlite } from "./sqlite.ts";

const scripts = { postgres, mysql, mongodb, sqlite };

/** `file` is the absolute path of a SQLite database in the container. The servers ignore it. */
type Target = { readonly type: Database["type"]; readonly file?: string | undefined };

/**
 * Writes all databases of a server, or one SQLite file, to the path `dump`. Without one, a server's
 * dump goes to standard output. It fails and leaves no file if the dump would lack data. It deletes
 * the last dump first: a command that has outlived its daemon then writes to the deleted file, and
 * not into the new dump.
 */
export function dumpCommand(target: Target, dump = ""): string[] {
  const { setup, dump: write, wrapDump = (text) => text } = scripts[target.type];
  const script = `(${wrapDump(setup + write)})`;
  const toFile = `umask 077; rm -f "$dump" || exit\n${script} >"$dump" || { rm -f "$dump"; exit 1; }`;
  return toArgv(dump ? toFile : script, target, dump);
}

/** What a dump does not guarantee, as a sentence, given the output of its successful command. */
export function findDumpLimit(output: string): string | undefined {
  const line = output.split("\n").findLast((each) => each.startsWith(limitPrefix));
  return line?.slice(limitPrefix.length);
}

/**
 * Loads the file `dump`, or else standard input, into a newly initialized database. The format and
 * the compression are recognized by the content. Any error fails it, and so does a dump that is cut off.
 */
export function loadCommand(target: Target, dump = ""): string[] {
  const { setup, load } = scripts[target.type];
  const script = `{${setup}} </dev/null\nload() {${load}}\n[ -z "$dump" ] || exec <"$dump"\nunpack load`;
  return toArgv(script, target, dump);
}

/** Succeeds once the server accepts the login, unless it is the entrypoint's temporary one. */
export function probeCommand(target: Target): string[] {
  const { setup, probe } = scripts[target.type];
  const guard = '! initializing || fail "The server is still being initialized."';
  return toArgv([guard, setup, probe, guard].join("\n"), target, "");
}

function toArgv(script: string, { type, file = "" }: Target, dump: string): string[] {
  return ["/bin/sh", "-c", `file=$1 dump=$2${sharedFunctions}${script}`, type, file, dump];
}
