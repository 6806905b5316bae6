import { execFileSync } from "node:child_process";
import { appendFileSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { assignEngines, deferTo, planJobs } from "../../scripts/test-plan.ts";
import { type RecordedResult, TestRecord } from "../../scripts/test-record.ts";
import { describeRevision } from "../../scripts/test-revision.ts";
import { judgeSkips, summarize } from "../../scripts/test-summary.ts";
import { tiers } from "../../scripts/test-tiers.ts";

function passing(file: string, more: Partial<RecordedResult> = {}): RecordedResult {
  const context = { revision: "commit 1", hash: "", recordedAt: 0, runMs: 0 };
  return { file, passed: 1, failures: [], skips: [], tookMs: 5, ...context, ...more };
}

function failing(file: string, more: Partial<RecordedResult> = {}): RecordedResult {
  return passing(file, { failures: ["a case"], ...more });
}

/** Three test files. Each call of `open` stands for a new start of the runner. */
function setUp(t: Test) {
  const directory = t.testdir({ a: "", b: "", c: "" });
  const [a, b, c] = [join(directory, "a"), join(directory, "b"), join(directory, "c")];
  const open = (command = "all") => new TestRecord({ directory, tier: "full", command });
  const jobs = planJobs([a, b, c], "full");
  const left = (command?: string) =>
    open(command)
      .selectUnfinished(jobs)
      .flatMap(({ files }) => files);
  const runFiles = () => globSync(join(directory, "full-*.jsonl"));
  return { a, b, c, open, left, runFiles };
}

t.test("the same command resumes with the files that have not passed, until it ends", async (t) => {
  const { a, b, c, open, left } = setUp(t);
  const first = open();
  first.add(passing(a));
  first.add(failing(b));
  t.strictSame(left(), [b, c]);
  t.strictSame(left("another"), [a, b, c]);
  open().add(passing(b));
  t.strictSame(left(), [c]);
  open().endRun();
  t.strictSame(left(), [a, b, c]);
});

t.test("another command's failure counts for a run, and its pass does not", async (t) => {
  const { a, b, c, open, left } = setUp(t);
  open().add(passing(a));
  const other = open("some cases");
  other.add(failing(a));
  other.add(passing(b));
  t.strictSame(left(), [a, b, c]);
});

t.test("a pass no longer counts when its file has changed, or after a week", async (t) => {
  const { a, b, c, open, left, runFiles } = setUp(t);
  for (const file of [a, b]) open().add(passing(file));
  writeFileSync(a, "a new case");
  t.strictSame(left(), [a, c]);
  const [path = ""] = runFiles();
  const lastWeek = `"recordedAt":${Date.now() - 8 * 24 * 3_600_000}`;
  writeFileSync(path, readFileSync(path, "utf8").replace(/"recordedAt":\d+/, lastWeek));
  t.strictSame(left(), [a, b, c]);
});

t.test("a line that a power loss has cut off spoils no other result", async (t) => {
  const { a, b, c, open, left, runFiles } = setUp(t);
  open().add(passing(a));
  for (const path of runFiles()) appendFileSync(path, `{"file":"${b}","pas\0\0\0`);
  open().add(passing(c));
  t.strictSame(left(), [b]);
});

t.test("a failed file is repeated on its engine and with its seed until it passes", async (t) => {
  const directory = t.testdir();
  const open = () => new TestRecord({ directory, tier: "long" });
  const contract = "test/agent/runtime/docker/a.ci.test.ts";
  const [a, b] = ["test/raft/a.test.ts", "test/raft/b.test.ts"];
  const jobs = assignEngines(planJobs([a, b, contract], "long"), "long", ["podman"]);
  const repeated = () =>
    open()
      .selectFailed(jobs)
      .map(({ files, engine, seed }) => ({ files, engine, seed }));

  const record = open();
  record.add(passing(a, { seed: "77" }));
  record.add(failing(b, { seed: "77" }));
  record.add(failing(contract, { engine: "podman" }));
  record.add(passing(contract, { engine: "docker-new" }));
  const podmanFailure = { files: [contract], engine: "podman", seed: undefined };
  t.strictSame(repeated(), [podmanFailure, { files: [b], engine: undefined, seed: "77" }]);
  open().add(passing(b));
  t.strictSame(repeated(), [podmanFailure], "a later run forgets only what has passed in it");
});

t.test("the summary covers all parts of a run, and names their code", async (t) => {
  const later = { revision: "commit 2" };
  const history = [
    ...[passing("a"), failing("b"), failing("c", { engine: "podman" })],
    ...[passing("b", later), failing("c", { engine: "podman", ...later })],
  ];
  const { isOk, lines } = summarize(history, { tier: "full", tookMs: 5_400_000 });
  t.equal(isOk, false);
  t.strictSame(lines.slice(4), [
    "passed only when repeated: b",
    "failed: c on podman > a case",
    "To repeat what failed, add --failed to this command.",
    "1 file ran on commit 1",
    "2 files ran on commit 2",
    "The code has changed during this run.",
    "The run took 90.0 min.",
    "3 passed, 1 failed, 0 skipped",
  ]);
});

t.test("a missing tool fails the ci tier, and a case of a higher tier does not", async (t) => {
  const result = passing("a", { skips: ["a: needs nft", `b: ${deferTo("long")}`] });
  t.strictSame(judgeSkips(result, "ci"), {
    ...result,
    failures: ["cannot run: a: needs nft"],
    skips: result.skips.slice(1),
  });
  t.strictSame(
    tiers.filter((tier) => judgeSkips(result, tier).failures.length > 0),
    ["ci"],
  );
});

t.test("the fast tier reports files above ten seconds", async (t) => {
  const results = [passing("a", { tookMs: 9_000 }), passing("b", { tookMs: 11_000 })];
  const { lines } = summarize(results, { tier: "fast", tookMs: 0 });
  t.strictSame(lines.slice(0, -3), ["files above 10 s:", "   11.0 s  b"]);
});

t.test("each state of a checkout has a name of its own", async (t) => {
  const cwd = t.testdir({ file: "0" });
  const git = (...args: readonly string[]) =>
    execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@example.com", ...args], { cwd });
  git("init", "--quiet", "--initial-branch=main");
  git("add", ".");
  git("commit", "--no-gpg-sign", "--message=first");
  const names = ["0", "1", "2", "0"].map((content) => {
    writeFileSync(join(cwd, "file"), content);
    return describeRevision(cwd);
  });
  t.equal(names[0], `commit ${String(git("rev-parse", "--short", "HEAD")).trim()}`);
  t.match(names[1], /with uncommitted changes/);
  t.equal(new Set(names).size, 3);
});
