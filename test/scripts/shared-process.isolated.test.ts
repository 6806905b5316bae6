// Runs files that fail in different ways in one process with others, as the runner does.

import t from "tap";
import { prefixOf } from "../../scripts/leftovers/owner.ts";
import { removeLeftovers } from "../../scripts/leftovers/remove.ts";
import { runAmongOthers } from "./run-among-others.ts";

t.teardown(() => removeLeftovers(prefixOf(process.pid)));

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

t.test("a process that fails after its last file fails them all", async (t) => {
  const { failed } = await runAmongOthers(t, `process.on("exit", () => process.reallyExit(3));`);
  t.strictSame(failed, ["a.mjs", "faulty.mjs", "b.mjs", "c.mjs"]);
});
