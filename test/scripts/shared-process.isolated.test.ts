// Runs files that fail in different ways in one process with others, as the runner does.

import { basename, join } from "node:path";
import t, { type Test } from "tap";
import { prefixOf } from "../../scripts/leftovers/owner.ts";
import { removeLeftovers } from "../../scripts/leftovers/remove.ts";
import { findFailedFiles } from "../../scripts/test-failures.ts";
import { runJobs } from "../../scripts/test-jobs.ts";

t.teardown(() => removeLeftovers(prefixOf(process.pid)));

const header = `import t from "${import.meta.resolve("tap")}";`;
const passingCase = (name: string) => `
  t.test("a case", async (t) => {
    await new Promise((resolve) => setTimeout(resolve, 1));
    t.pass("reached ${name}");
  });`;

/** Runs `source` as the second of four files. Returns the cases that passed, and the failed files. */
async function runAmongOthers(t: Test, source: string) {
  const sources = {
    "a.mjs": header + passingCase("a"),
    "faulty.mjs": header + source + passingCase("its next case"),
    "b.mjs": header + passingCase("b"),
    "c.mjs": header + passingCase("c"),
  };
  const directory = t.testdir(sources);
  const files = Object.keys(sources).map((name) => join(directory, name));
  const reached: string[] = [];
  const failed: string[] = [];
  await runJobs([{ name: "job", files, timeoutSeconds: 600 }], {
    concurrency: 1,
    env: {},
    signal: new AbortController().signal,
    onLine: (line) => reached.push(...(/^ +ok \d+ - reached (.*)/.exec(line)?.slice(1) ?? [])),
    onResult: (job, result) => failed.push(...findFailedFiles(job.files, result, "fast")),
  });
  return { reached, failed: failed.map((file) => basename(file)) };
}

const recoverableFaults = {
  "an exception after its case has ended": `
    const { promise, resolve } = Promise.withResolvers();
    t.test("leaves a callback", async () => {
      promise.then(() => setImmediate(() => { throw new Error("late"); }));
    });
    t.test("triggers it", async () => resolve());`,
  "an exception in a callback that its case awaits": `
    t.test("waits", () => new Promise(() => setImmediate(() => { throw new Error("early"); })));`,
  "an exception in a timer of the file": `
    const timer = Promise.withResolvers();
    setImmediate(() => { timer.resolve(); throw new Error("outside"); });
    t.test("waits", () => timer.promise);`,
  "a teardown that throws": `
    t.test("ends", async (t) => t.teardown(async () => { throw new Error("teardown"); }));`,
  "a case that never ends": `t.test("waits", () => new Promise(() => {}));`,
  "a timeout of the whole process": `
    t.test("hangs", () => new Promise(() => setImmediate(() => t.timeout())));`,
  "a rejection that belongs to no case": `
    const { reject } = Promise.withResolvers();
    t.test("triggers it", async () => reject(new Error("stray")));`,
  "a file handle that a failed case leaves to the garbage collector": `
    import { open } from "node:fs/promises";
    import { setFlagsFromString } from "node:v8";
    import { runInNewContext } from "node:vm";
    setFlagsFromString("--expose-gc");
    t.test("leaks", async () => {
      await open(import.meta.filename);
      throw new Error("failed");
    });
    t.test("collects", async () => {
      let isCollected = false;
      process.once("uncaughtExceptionMonitor", () => { isCollected = true; });
      while (!isCollected) {
        runInNewContext("gc")();
        await new Promise(setImmediate);
      }
    });`,
};

for (const [fault, source] of Object.entries(recoverableFaults)) {
  t.test(`${fault} fails its file, and cancels no case`, async (t) => {
    const { reached, failed } = await runAmongOthers(t, source);
    t.strictSame(reached, ["a", "its next case", "b", "c"]);
    t.strictSame(failed, ["faulty.mjs"]);
  });
}

const fatalFaults = {
  "an exception while a file loads": `throw new Error("cannot load");`,
  "a file that never loads": `await new Promise(() => {});`,
  "a case that kills the process": `t.test("kills", () => process.kill(process.pid, "SIGKILL"));`,
  "a case that exits with status 0": `t.test("exits", () => process.exit(0));`,
};

for (const [fault, source] of Object.entries(fatalFaults)) {
  t.test(`${fault} fails its file, and cancels no other file`, async (t) => {
    const { reached, failed } = await runAmongOthers(t, source);
    t.strictSame(reached, ["a", "b", "c"]);
    t.strictSame(failed, ["faulty.mjs"]);
  });
}
