import { pathToFileURL } from "node:url";

/**
 * `test-together.ts FILE…`: test files one after the other in one process, for
 * those that share nothing but code. The start of a process takes longer than most of them.
 */
const files = process.argv.slice(2);
// tap names the directories of tests after the arguments, and all are too long for that.
process.argv.length = 3;
const { default: t } = await import("tap");
// A file that cleans up after itself would have all end when its last test has.
t.removeAllListeners("idle");
for (const file of files) {
  const from = performance.now();
  await import(pathToFileURL(file).href);
  if (!t.idle) await new Promise<void>((done) => t.once("idle", done));
  // A file may have chosen to run its own cases side by side.
  t.jobs = 1;
  t.comment(`${file} took ${Math.round(performance.now() - from)} ms`);
}
t.end();
