import { flushCompileCache } from "node:module";
import { pathToFileURL } from "node:url";

/**
 * `test-together.ts FILE…`: runs independent test files sequentially in one process, because
 * starting a process takes longer than most of them.
 */
const files = process.argv.slice(2);
// tap names test directories after the arguments, and the full list would be too long.
process.argv.length = 3;
const { default: t } = await import("tap");
// Otherwise a file with a teardown would end the whole run after its last test.
t.removeAllListeners("idle");
for (const file of files) {
  const from = performance.now();
  await import(pathToFileURL(file).href);
  // Node would write the cache at exit, too late for child processes and parallel jobs.
  flushCompileCache();
  if (!t.idle) await new Promise<void>((done) => t.once("idle", done));
  // A file may have enabled parallel execution for its own cases.
  t.jobs = 1;
  t.comment(`${file} took ${Math.round(performance.now() - from)} ms`);
}
t.end();
