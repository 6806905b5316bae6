// Runs files that get stuck in different ways, with a short limit for each case.

import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import t from "tap";
import { prefixOf } from "../../scripts/leftovers/owner.ts";
import { removeLeftovers } from "../../scripts/leftovers/remove.ts";
import { runAmongOthers } from "./run-among-others.ts";

t.teardown(() => removeLeftovers(prefixOf(process.pid)));
t.setTimeout(600_000);
// The cases mostly wait.
t.jobs = 4;

const caseTimeoutSeconds = 2;
const forever = "new Promise(() => setInterval(() => {}, 1000))";
const all = ["a", "its next case", "b", "c"];

type Fault = {
  readonly source: string;
  readonly step: string;
  readonly printed?: readonly RegExp[];
  readonly reached?: readonly string[];
  readonly isAlone?: boolean;
};

const waitsForPeer = `
  import { spawn } from "node:child_process";
  import { once } from "node:events";
  import { connect, createServer } from "node:net";
  t.test("waits", async (t) => {
    spawn("sleep", ["987"]);
    const server = createServer().listen(0, "127.0.0.1");
    await once(server, "listening");
    t.pass("it listens");
    await once(connect(server.address().port, "127.0.0.1"), "data");
  });`;

const faults: Readonly<Record<string, Fault>> = {
  "a case that waits for a peer": {
    source: waitsForPeer,
    step: "waits",
    printed: [
      /at: \S*faulty\.mjs:5\n/,
      /process \d+: sleep 987/,
      /pipes and Unix sockets in use: 2/,
      /last assertion: ok 1 - it listens/,
      /tcp socket 127\.0\.0\.1:\d+ connected to 127\.0\.0\.1:\d+/,
    ],
  },
  "a case in a process of its own": {
    source: waitsForPeer,
    step: "waits",
    isAlone: true,
    reached: ["its next case"],
  },
  "a case that polls": {
    source: `
      import { until } from "${import.meta.resolve("../until.ts")}";
      t.test("polls", () => until("a leader", () => false, { describe: () => "the log" }));`,
    step: "polls",
    printed: [/waiting for: a leader/, /the log/],
  },
  "a nested case": {
    source: `
      t.test("outer", async (t) => {
        await t.test("inner", () => ${forever});
        await t.test("sibling", async (t) => t.pass("reached its sibling"));
      });`,
    step: "outer > inner",
    printed: [/timers: 1/],
    reached: ["a", "its sibling", "its next case", "b", "c"],
  },
  "a case's teardown": {
    source: `t.test("ends", async (t) => t.teardown(() => ${forever}));`,
    step: "ends",
    printed: [/timers: 1/],
  },
  "an endless loop": {
    source: `function spin() { for (;;); } t.test("loops", async () => spin());`,
    step: "loops",
    printed: [/synchronous code blocks the event loop\s+at spin /],
  },
  "a synchronous child process": {
    source: `
      import { spawnSync } from "node:child_process";
      t.test("blocks", async () => spawnSync("sleep", ["986"]));`,
    step: "blocks",
    printed: [/synchronous code blocks/, /process \d+: sleep 986/],
  },
  "a file's import": {
    source: `await ${forever};`,
    step: "the code outside its cases",
    reached: ["a", "b", "c"],
  },
  "a file's teardown": { source: `t.teardown(() => ${forever});`, step: "its teardown" },
  "a timer that keeps the process alive": {
    source: "setInterval(() => {}, 1000);",
    step: "the exit of its process",
    isAlone: true,
    reached: ["its next case"],
  },
};

for (const [name, fault] of Object.entries(faults)) {
  t.test(`${name} times out, is named, and cancels nothing else`, async (t) => {
    const { source, step, printed = [], reached = all, isAlone = false } = fault;
    const run = await runAmongOthers(t, source, { caseTimeoutSeconds, isAlone });
    t.strictSame(run.failed, ["faulty.mjs"]);
    t.strictSame(run.failures, [`${step}: timed out after 2 s`]);
    t.strictSame(run.reached, reached);
    for (const pattern of [new RegExp(`${step}: timed out`), ...printed]) {
      t.match(run.printed, pattern);
    }
  });
}

t.test("a file is given up after three stuck cases", async (t) => {
  const source = `for (const name of "12345") t.test(name, () => ${forever});`;
  const { failures, reached } = await runAmongOthers(t, source, { caseTimeoutSeconds });
  t.strictSame(
    failures,
    [1, 2, 3].map((name) => `${name}: timed out after 2 s`),
  );
  t.strictSame(reached, ["a", "b", "c"]);
});

t.test("a case's declared timeout and the time of its subtests do not count", async (t) => {
  const source = `
    t.test("outer", { timeout: 100 }, async (t) => {
      for (const name of "12345678") await t.test(name, () => new Promise((end) => setTimeout(end, 500)));
    });`;
  t.strictSame((await runAmongOthers(t, source, { caseTimeoutSeconds })).failures, []);
});

t.test("the time that a case or its child waits for a core does not count", async (t) => {
  const [, core = "0"] =
    /Cpus_allowed_list:\s*(\d+)/.exec(readFileSync("/proc/self/status", "utf8")) ?? [];
  const hog = spawn("taskset", ["--cpu-list", core, "timeout", "300", "sha256sum", "/dev/zero"]);
  t.teardown(() => void hog.kill());
  // At that priority, the work gets a tenth of the hog's core for twice the limit.
  const work = "for (const end = Date.now() + 4000; Date.now() < end; );";
  const source = `
    import { execFileSync } from "node:child_process";
    import { setPriority } from "node:os";
    t.test("starves", async () => {
      execFileSync("taskset", ["--pid", "--cpu-list", "${core}", String(process.pid)]);
      setPriority(10);
      ${work}
    });
    t.test("has a child that starves", async () => execFileSync("${process.execPath}", ["-e", "${work}"]));`;
  const run = await runAmongOthers(t, source, { caseTimeoutSeconds, isAlone: true });
  t.strictSame(run.failures, [], "no case times out", { printed: run.printed });
});
