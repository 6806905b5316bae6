import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { root } from "../../scripts/run.ts";
import {
  assignEngines,
  deferTo,
  planJobs,
  runsIn,
  selectShard,
  usesHostEngine,
} from "../../scripts/test-plan.ts";
import { summarize } from "../../scripts/test-summary.ts";
import { tiers } from "../../scripts/test-tiers.ts";

t.test("a file's tag chooses its tier, and without a tag its folder does", async (t) => {
  const cases = {
    "test/raft/a.test.ts": "fast full long",
    "test/raft/a.ci.test.ts": "ci full long",
    "test/released/a.test.ts": "ci full long",
    "test/e2e/x/fast.test.ts": "full long",
    "test/e2e/x/a.fast.alone.test.ts": "fast full long",
    "test/released/a.long.test.ts": "full long",
  };
  for (const [file, expected] of Object.entries(cases)) {
    t.equal(tiers.filter((tier) => runsIn(file, tier)).join(" "), expected, file);
  }
  t.throws(() => runsIn("test/a.ful.test.ts", "fast"), /unknown tag "ful"/);
});

t.test(
  "only the fast files of one top folder, and the shared ones, have a common process",
  async (t) => {
    const path = (name: string) => `test/${name}.test.ts`;
    const expected = [
      ["unit", "a/b/one", "a/one", "a/two"],
      ["e2e", "e2e/x/one.shared", "e2e/y/two.shared"],
      ["unit", "a/four.full"],
      ["unit", "a/three.isolated"],
      ["unit", "b/one"],
      ["e2e", "e2e/x/four"],
      ["alone", "e2e/x/three.alone"],
      ["sim", "sim/one.ci"],
    ].map(([phase, ...names]) => ({ phase, files: names.map(path) }));
    const jobs = planJobs(
      expected.flatMap(({ files }) => files),
      "full",
    );
    t.strictSame(
      jobs.map(({ phase, files }) => ({ phase, files })),
      expected,
    );
  },
);

t.test("the newest Docker runs the tests, and other engines only their share", async (t) => {
  const cases = {
    "test/raft/a.test.ts": [undefined],
    "test/e2e/x/a.fast.test.ts": [undefined],
    "test/e2e/x/a.test.ts": ["docker-new"],
    "test/raft/a.ci.test.ts": ["docker-new"],
    "test/released/a.test.ts": ["docker-host"],
    "test/agent/runtime/docker/a.ci.test.ts": ["docker-new", "docker-host", "podman"],
    "test/e2e/x/a.long.online.test.ts": [undefined],
  };
  for (const [file, expected] of Object.entries(cases)) {
    const jobs = assignEngines(planJobs([file], "full"), "full", ["podman"]);
    t.strictSame(
      jobs.map(({ engine }) => engine),
      expected,
      file,
    );
  }
});

t.test("the host's own engine is started only for an online file that runs", async (t) => {
  const [online, other] = planJobs(["test/a.long.online.test.ts", "test/b.long.test.ts"], "long");
  assert(online && other);
  t.equal(usesHostEngine(online, "long"), true);
  t.equal(usesHostEngine(online, "full"), false, "the full tier only lists its cases");
  t.equal(usesHostEngine(other, "long"), false);
});

t.test("shards divide the jobs without gap or overlap", async (t) => {
  const jobs = [1, 2, 3, 4, 5];
  t.strictSame(
    ["1/3", "2/3", "3/3"].map((shard) => selectShard(jobs, shard)),
    [[1, 4], [2, 5], [3]],
  );
  for (const shard of ["0/3", "4/3", "1/0", "2"])
    t.equal(selectShard(jobs, shard), undefined, shard);
});

const clean = { passed: 3, failures: [], skips: [], times: [], failedJobs: [] };

t.test("a missing tool fails the ci tier, and a case of a higher tier does not", async (t) => {
  const results = { ...clean, skips: ["a: needs nft", `b: ${deferTo("long")}`] };
  t.equal(summarize(results, "ci").lines.at(-1), "3 passed, 1 failed, 1 skipped");
  t.strictSame(
    tiers.filter((tier) => !summarize(results, tier).isOk),
    ["ci"],
  );
});

t.test("a job that crashes counts as one failure", async (t) => {
  const results = { ...clean, failedJobs: ["a", "b"], failures: ["b > case"] };
  t.equal(summarize(results, "fast").lines.at(-1), "3 passed, 2 failed, 0 skipped");
});

t.test("the fast tier reports files above ten seconds", async (t) => {
  const { lines } = summarize(
    {
      ...clean,
      times: [
        ["a", 9_000],
        ["b", 11_000],
      ],
    },
    "fast",
  );
  t.strictSame(lines.slice(0, -1), ["files above 10 s:", "   11.0 s  b"]);
});

/** Runs the set-up with nothing on the PATH but a failing apt-get. */
function setUp(t: Test, ...args: readonly string[]) {
  const bin = t.testdir({ "apt-get": '#!/bin/sh\necho "$@" >"$0.log"; exit 100' });
  chmodSync(join(bin, "apt-get"), 0o755);
  const { status, stdout, stderr } = spawnSync(
    process.execPath,
    [join(root, "scripts/setup-test.ts"), ...args],
    {
      env: { ...process.env, PATH: bin },
      encoding: "utf8",
    },
  );
  const log = join(bin, "apt-get.log");
  return { status, stdout, stderr, apt: existsSync(log) ? readFileSync(log, "utf8") : "not run" };
}

t.test("setup:test only lists packages without --yes", async (t) => {
  t.match(setUp(t), { status: 0, stdout: /docker\.io .*nftables/, apt: "not run" });
});

t.test("setup:test fails when apt fails", async (t) => {
  const result = setUp(t, "--yes");
  t.match(result, { status: 1, stderr: /apt-get update failed/, apt: /update/ });
});
