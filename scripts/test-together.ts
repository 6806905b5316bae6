import { pathToFileURL } from "node:url";
import t from "tap";

/**
 * `test-together.ts FILE…`: test files one after the other in one process, for
 * those that share nothing but code. The start of a process takes longer than most of them.
 */
// A file that cleans up after itself would have all end when its last test has.
t.removeAllListeners("idle");
for (const file of process.argv.slice(2)) {
  const from = performance.now();
  await import(pathToFileURL(file).href);
  if (!t.idle) await new Promise<void>((done) => t.once("idle", done));
  t.comment(`${file} took ${Math.round(performance.now() - from)} ms`);
}
t.end();
