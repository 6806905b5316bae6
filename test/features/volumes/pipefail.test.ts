import { execFileSync, spawnSync } from "node:child_process";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { isEmptyDump, toCheckedArgv } from "../../../src/features/volumes/pipefail.ts";

const hasOldDash =
  spawnSync("dash", ["-c", "true"]).status === 0 &&
  spawnSync("dash", ["-c", "set -o pipefail"]).status !== 0;
const skip = !hasOldDash && "needs a dash without pipefail";

/** Runs a command as in an image that has only these programs, of which the first is its `sh`. */
function createImage(t: Test, programs: readonly [string, ...string[]]) {
  const bin = t.testdir();
  const find = (name: string) => execFileSync("which", [name], { encoding: "utf8" }).trim();
  for (const name of programs) symlinkSync(find(name), join(bin, name));
  symlinkSync(find(programs[0]), join(bin, "sh"));
  return (command: string | string[]) => {
    const [program = "", ...args] = toCheckedArgv(command);
    return spawnSync(program.replace("/bin/", ""), args, { env: { PATH: bin }, encoding: "utf8" });
  };
}

for (const shell of ["bash", "dash"]) {
  const options = { skip: shell === "dash" && skip };
  t.test(`a failing part of a pipe fails the command, with ${shell} as sh`, options, async (t) => {
    const run = createImage(t, shell === "dash" ? ["dash", "bash", "env"] : ["bash", "env"]);
    t.has(run("(exit 3) | true; echo went on"), { status: 3, stdout: "" });
    t.has(run('true | true\necho "it\'s" done'), { status: 0, stdout: "it's done\n" });
    t.equal(run(["sh", "-c", "(exit 3) | true"]).status, 3, "in a list");
    t.equal(run(["env", "A=1", "sh", "-ec", "(exit 3) | true"]).status, 3, "behind a wrapper");
    const withArguments = ["sh", "-c", 'false; true | echo "$0 $1"', "name", "a b"];
    t.has(run(withArguments), { status: 0, stdout: "name a b\n" }, "flags and arguments stay");
  });
}

t.test("a pipe is refused where no shell has pipefail", { skip }, async (t) => {
  const run = createImage(t, ["dash"]);
  t.match(run("echo ran; true | true"), { status: 1, stdout: /^$/, stderr: /without a pipe/ });
  t.equal(run("false || true").status, 0);
});

t.test("a pipe in the script of another shell is refused", async (t) => {
  for (const script of [`su postgres -c 'pg_dump | gzip >d'`, `/bin/sh -ec "pg_dump | gzip >d"`])
    t.throws(() => toCheckedArgv(script), /Move the pipe out of the quotes/, script);
  for (const script of [
    `su postgres -c pg_dump | gzip >d`,
    `su postgres -c 'pg_dump -f a' | gzip >d`,
    `bash -o pipefail -c 'pg_dump | gzip >d'`,
    `psql -c "select 'a|b'"`,
  ])
    t.match(toCheckedArgv(script).at(-1), /set -o pipefail/, script);
  t.strictSame(toCheckedArgv(["psql", "-c", "a | b"]), ["psql", "-c", "a | b"]);
});

t.test("a compressed dump of nothing is empty", async (t) => {
  t.equal(isEmptyDump("/data/dump.sql.gz", gzipSync("").length), true);
  t.equal(isEmptyDump("/data/dump.sql.gz", gzipSync("a").length), false);
  t.equal(isEmptyDump("/data/dump.sql", 20), false);
});
