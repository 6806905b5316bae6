import assert from "node:assert/strict";
import { join } from "node:path";
import t from "tap";
import { FailureRecord, findFailedFiles } from "../../scripts/test-failures.ts";
import { assignEngines, deferTo, planJobs } from "../../scripts/test-plan.ts";

const passes = (file: string) => ["ok 1 - a case", `# ${file} took 5 ms`];
const fails = (file: string) => ["not ok 2 - a case", `# ${file} took 5 ms`];
const exited = (lines: readonly string[], status = 1) => ({
  lines,
  problem: status === 0 ? undefined : `exited: status ${status}`,
  tookMs: 10,
});

t.test("of the files that share a process, only those that fail count as failed", async (t) => {
  const files = ["a", "b", "c"];
  const all = files.flatMap(passes);
  const failed = (lines: readonly string[], status?: number) =>
    findFailedFiles(files, exited(lines, status), "fast");
  t.strictSame(failed(all, 0), []);
  t.strictSame(failed([...passes("a"), ...fails("b"), ...passes("c")]), ["b"]);
  t.strictSame(failed(passes("a")), ["b", "c"], "a crash fails the files that did not end");
  t.strictSame(failed(all), files, "a crash after the last file fails them all");
});

t.test(
  "a file with its own process fails by its exit status, or a skip in the ci tier",
  async (t) => {
    const lacksTool = exited(["ok 1 - a case # SKIP needs nft"], 0);
    const isDeferred = exited([`ok 1 - a case # SKIP ${deferTo("long")}`], 0);
    t.strictSame(findFailedFiles(["a"], exited(["ok 1 - a case"]), "full"), ["a"]);
    t.strictSame(findFailedFiles(["a"], lacksTool, "full"), []);
    t.strictSame(findFailedFiles(["a"], lacksTool, "ci"), ["a"]);
    t.strictSame(findFailedFiles(["a"], isDeferred, "ci"), []);
  },
);

t.test("a failed file is repeated on its engine and with its seed until it passes", async (t) => {
  const path = join(t.testdir(), "failed.json");
  const contract = "test/agent/runtime/docker/a.ci.test.ts";
  const files = ["test/raft/a.test.ts", "test/raft/b.test.ts", contract];
  const jobs = assignEngines(planJobs(files, "long"), "long", ["podman"]);
  const [raft, onNewDocker, , onPodman] = jobs;
  assert(raft && onNewDocker && onPodman);
  const repeated = () =>
    new FailureRecord(path)
      .selectFailed(jobs)
      .map(({ files, engine, seed }) => ({ files, engine, seed }));

  const record = new FailureRecord(path);
  record.update({ ...raft, seed: "77" }, ["test/raft/b.test.ts"]);
  record.update(onPodman, [contract]);
  record.update(onNewDocker, []);
  const podmanFailure = { files: [contract], engine: "podman", seed: undefined };
  t.strictSame(repeated(), [
    { files: ["test/raft/b.test.ts"], engine: undefined, seed: "77" },
    podmanFailure,
  ]);

  new FailureRecord(path).update(raft, []);
  t.strictSame(repeated(), [podmanFailure], "a later run forgets only what has passed in it");
});
