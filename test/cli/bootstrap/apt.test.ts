import { spawnSync } from "node:child_process";
import { chmodSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { findAwaitedLock, formatAptScript } from "../../../src/cli/bootstrap/apt.ts";

/** Tests the script with a fake apt-get. The long tier's first day has a real one that is locked. */

const lockMessage = "Could not get lock /var/lib/apt/lists/lock. It is held by process 7 (apt-get)";
const failLocked = `{ echo 'E: ${lockMessage}' >&2; exit 100; }`;

/** `aptGet` runs after the call was added to the file `calls`. Pauses are added too, and skipped. */
function runScript(t: Test, aptGet: string) {
  const cwd = t.testdir({ "apt-get": `#!/bin/sh\necho "$1" >>calls\n${aptGet}\n` });
  chmodSync(join(cwd, "apt-get"), 0o755);
  const script = `sleep() { echo "$1" >>calls; }
${formatAptScript(["restic"], { withRecommends: false })}`;
  const env = { PATH: `${cwd}:${process.env["PATH"]}` };
  const result = spawnSync("sh", ["-ec", script], { cwd, env, encoding: "utf8" });
  return { ...result, calls: readFileSync(join(cwd, "calls"), "utf8").trim().split("\n") };
}

t.test("both the update and the installation are repeated while apt is locked", async (t) => {
  const { status, stdout, calls } = runScript(t, `[ $(grep -c $1 calls) = 3 ] || ${failLocked}`);
  t.equal(status, 0);
  t.equal(calls.join(" "), "update 1 update 2 update install 1 install 2 install");
  t.equal(findAwaitedLock(stdout), lockMessage);
});

t.test("a lock that is never released ends the script, and is named", async (t) => {
  const { status, stderr, calls } = runScript(t, failLocked);
  t.equal(status, 1);
  t.match(stderr, /still locked after 10 minutes.*held by process 7/);
  t.notOk(calls.includes("install"), "it does not install from stale lists");
});

t.test("other failures are not repeated, and only that of the installation counts", async (t) => {
  const { status, stdout, stderr, calls } = runScript(t, 'echo "E: $1 failed"; exit 100');
  t.strictSame({ status, stderr }, { status: 1, stderr: "E: install failed\n" });
  t.strictSame(calls, ["update", "install"]);
  t.equal(findAwaitedLock(stdout), undefined);
});
