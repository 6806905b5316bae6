import { spawn } from "node:child_process";
import { existsSync, statSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { dumpCommand } from "../../../src/model/state/backups/database-tools/commands.ts";

async function isSoon(condition: () => boolean): Promise<boolean> {
  for (let i = 0; i < 500 && !condition(); i += 1) await sleep(20);
  return condition();
}

// As a container's first process, the server adopts orphans, and takes a killed one for a crash.
t.test("a cancelled dump of PostgreSQL ends, and leaves no killed orphan", async (t) => {
  const directory = t.testdir();
  const programs = {
    psql: "echo on",
    pg_dumpall: `(while echo row; do sleep 0.02; done) 2>/dev/null
: >"$REAPED"`,
  };
  for (const [name, script] of Object.entries(programs))
    writeFileSync(`${directory}/${name}`, `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  const [dump, reaped] = [`${directory}/dump`, `${directory}/reaped`];
  const [shell = "", ...args] = dumpCommand({ type: "postgres" }, dump);
  const env = { PATH: `${directory}:${process.env["PATH"]}`, REAPED: reaped };
  const { pid } = spawn(shell, args, { env, detached: true, stdio: "ignore" });
  if (pid === undefined) throw new Error("The shell has not started.");
  t.ok(await isSoon(() => existsSync(dump) && statSync(dump).size > 0), "the dump has begun");
  process.kill(-pid, "SIGTERM");
  t.ok(await isSoon(() => existsSync(reaped)), "pg_dumpall has outlived its child");
});
