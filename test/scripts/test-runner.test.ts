import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { chmodSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { root } from "../../scripts/run.ts";
import { assignEngines, planJobs, runsIn, usesHostEngine } from "../../scripts/test-plan.ts";
import { type Tier, tiers } from "../../scripts/test-tiers.ts";

t.test("a file's tag chooses its tier, and without a tag its folder does", async (t) => {
  const cases = {
    "test/raft/a.test.ts": "fast",
    "test/raft/a.ci.test.ts": "ci",
    "test/released/a.test.ts": "ci",
    "test/e2e/x/fast.test.ts": "full long",
    "test/e2e/x/a.fast.alone.test.ts": "fast",
    "test/released/a.long.test.ts": "long",
    "test/agent/runtime/docker/has-more-engines.ci.test.ts": "ci full long",
    // These import test/tier.ts, the last one only through a helper.
    "test/fuzz/manifest.test.ts": "fast full long",
    "test/sim/raft.ci.test.ts": "ci full long",
    "test/scheduler/cordon.test.ts": "fast full long",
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
      ["unit", "a/four.full"],
      ["unit", "a/three.isolated"],
      ["unit", "b/one"],
      ["e2e", "e2e/x/four"],
      ["e2e", "e2e/x/one.shared", "e2e/y/two.shared"],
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

t.test("only the fast files in npm test have a limit for each case", async (t) => {
  const limits = (tier: Tier) =>
    planJobs(["test/a/a.test.ts", "test/b.full.test.ts"], tier).map(
      (job) => job.caseTimeoutSeconds,
    );
  t.strictSame(limits("fast"), [45, undefined]);
  t.strictSame(limits("full"), [undefined, undefined]);
});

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
