// A stand-in for restic whose commands fail on request. The `.full` tests run the real program.

import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { Repository } from "../../../src/features/backups/io/repository.ts";
import type { RepositorySnapshot } from "../../../src/features/backups/repository-snapshot.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { shortDirectory } from "../../e2e/directory.ts";

/** Logs the command, and runs the file of that name in the repository. */
const program = `#!/bin/sh
while [ "\${1#--}" != "$1" ]; do shift; done
[ -n "$RESTIC_REPOSITORY" ] || exec echo restic 0.18.0
echo "$*" >>"$RESTIC_REPOSITORY/calls"
for arg; do case $arg in --target=*) target=\${arg#*=};; esac; done
if [ -e "$RESTIC_REPOSITORY/$1.sh" ]; then . "$RESTIC_REPOSITORY/$1.sh"; fi
`;

export const storedId = "0000000a";
export const print = (value: unknown) => `echo '${JSON.stringify(value)}'`;
export const fail = (message: string) => `echo 'Fatal: ${message}' >&2; exit 1`;
export const printSummary = print({ snapshot_id: storedId, total_bytes_processed: 4 });
export const failAsAbsent = fail("unable to open config file: no such file or directory");

/** It is the `restic` on the PATH until the test ends. At first, every command succeeds. */
export class ScriptedRestic {
  readonly address: string;
  readonly repository: Repository;

  constructor(t: Test) {
    const address = shortDirectory(t);
    this.address = address;
    this.repository = new Repository({ address, secret: "hunter22", clock: systemClock });
    writeFileSync(join(address, "restic"), program, { mode: 0o755 });
    const path = process.env["PATH"];
    process.env["PATH"] = `${address}:${path}`;
    t.teardown(() => {
      process.env["PATH"] = path;
    });
    this.on("cat", print({ id: "first" }));
    this.on("backup", `cat >/dev/null; ${printSummary}`);
    this.setSnapshots([]);
  }

  /** Sets the shell script of a command. That of `restore` gets `$target`. */
  on(command: string, script: string): void {
    writeFileSync(join(this.address, `${command}.sh`), script);
  }

  setSnapshots(snapshots: readonly RepositorySnapshot[], unreadableId?: string): void {
    const rows = snapshots.map(({ id, atMs, host, tags }) => ({
      id,
      time: new Date(atMs).toISOString(),
      hostname: host,
      tags: Object.entries(tags).map(([key, value]) => `${key}=${value}`),
    }));
    if (unreadableId === undefined) {
      this.on("snapshots", print(rows));
      return;
    }
    this.on("snapshots", `${print(rows)}; echo 'Ignoring ${unreadableId}' >&2`);
    this.on("list", `echo ${unreadableId.padEnd(64, "0")}`);
  }

  /** The command lines so far of one command. */
  callsOf(command: string): readonly string[] {
    const log = join(this.address, "calls");
    const lines = existsSync(log) ? readFileSync(log, "utf8").split("\n") : [];
    return lines.filter((line) => line.startsWith(command));
  }
}
