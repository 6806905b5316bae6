// Makes a backup's command fail if any part of a pipe in it does.
// Otherwise `pg_dump | gzip` has the status of gzip, and a failed dump counts as a backup.

import { shellQuote } from "../../lib/shell-quote.ts";
import type { BackupCommand } from "../../model/spec/storage/protection-spec.ts";

const pipe = /(?<![|>])\|(?!\|)/;
const shell = /(?:^|\/)(?:sh|ash|bash|dash|su|runuser)$/;
const scriptFlag = /^-[a-z]*c$/;
/** The quoted script of another shell, as in `su postgres -c '…'`. */
const innerScript =
  /(?<![\w.-])(?:sh|ash|bash|dash|su|runuser) [^'"\n;&|]{0,200}?(?<= )-[a-z]*c +(?:'[^']*'|"(?:[^"\\]|\\.)*")/gs;

const noPipefail =
  "error: The command has a pipe, whose failure would go unnoticed: the image's shell lacks pipefail. Write the dump without a pipe, or add bash to the image.";

/** @throws Error if the command has a pipe that cannot be checked. */
export function toCheckedArgv(command: BackupCommand["command"]): string[] {
  const argv = typeof command === "string" ? ["/bin/sh", "-ec", command] : command;
  const shellAt = argv.findIndex((word) => shell.test(word));
  const flagAt = argv.findIndex((word, i) => i > shellAt && scriptFlag.test(word));
  const script = argv[flagAt + 1];
  if (shellAt === -1 || flagAt === -1 || script === undefined) return argv;
  return argv.with(flagAt + 1, withPipefail(script));
}

/** Where `/bin/sh` is a dash before 0.5.13, as in Debian 12 and Ubuntu, bash runs the script. */
function withPipefail(script: string): string {
  if (!pipe.test(script)) return script;
  for (const [inner] of script.matchAll(innerScript)) {
    if (pipe.test(inner) && !inner.includes("pipefail"))
      throw new Error(
        "Its command passes a pipe to another shell, where a failure would go unnoticed. Move the pipe out of the quotes, or run it with `bash -o pipefail -c`.",
      );
  }
  return `if (set -o pipefail) 2>/dev/null; then set -o pipefail
elif command -v bash >/dev/null; then exec bash -o pipefail "-$-c" ${shellQuote(script)} "$0" "$@"
else echo ${shellQuote(noPipefail)} >&2; exit 1
fi; ${script}`;
}

/** What each program makes of empty input. */
const emptyArchiveBytes: Readonly<Record<string, number>> = { gz: 20, bz2: 14, xz: 32, zst: 13 };

/** Also finds the result of a failed pipe in a script file, which `toCheckedArgv` cannot see. */
export function isEmptyDump(path: string, bytes: number | undefined): boolean {
  return (
    bytes === 0 || (bytes !== undefined && bytes === emptyArchiveBytes[path.replace(/.*\./s, "")])
  );
}
