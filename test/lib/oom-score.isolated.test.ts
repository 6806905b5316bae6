import { once } from "node:events";
import { readFileSync } from "node:fs";
import t from "tap";
import { exposeChildrenToOomKiller } from "../../src/lib/io/oom-score.ts";
import { runCommand } from "../../src/lib/io/run-command.ts";
import { runProgram } from "../../src/lib/io/run-program.ts";
import { runTool } from "../../src/lib/io/run-tool.ts";
import { spawnDetached } from "../../src/lib/io/spawn-detached.ts";

// Lowering a score takes a capability, so these tests raise that of the children instead.

const scorePath = "/proc/self/oom_score_adj";
const readNumber = (path: string) => Number(readFileSync(path, "utf8"));
const ownScore = readNumber(scorePath);
const childScore = 1_000;
const skip = ownScore === childScore && "needs an OOM score below the maximum";
const options = { signal: new AbortController().signal };

t.test("programs and their children do not inherit the OOM score", { skip }, async (t) => {
  using _children = exposeChildrenToOomKiller(childScore);
  t.equal(Number(await runCommand(["sh", "-c", `cat ${scorePath} & wait`], options)), childScore);
  t.equal(Number(await runProgram(["cat", scorePath])), childScore);
  t.equal(Number(await runTool("cat", [scorePath])), childScore);
  t.equal(readNumber(scorePath), ownScore);
  await t.rejects(runCommand(["/absent"], options), /not installed/);
  t.equal(readNumber(scorePath), ownScore, "a failed spawn restores the score too");
});

t.test("a process that outlives the daemon inherits its OOM score", { skip }, async (t) => {
  using _children = exposeChildrenToOomKiller(childScore);
  const log = `${t.testdir()}/log`;
  const child = await spawnDetached(["cat", scorePath], log);
  child.ref();
  await once(child, "exit");
  t.equal(readFileSync(log, "utf8"), `${ownScore}\n`);
});
