import { flushCompileCache } from "node:module";
import { pathToFileURL } from "node:url";
import { inspect } from "node:util";
import { skippedStepsVariable } from "./test-steps.ts";

/**
 * `test-together.ts FILE…`: runs independent test files sequentially in one process, because
 * starting a process takes longer than most of them.
 */
const files = process.argv.slice(2);
// tap names test directories after the arguments, and the full list would be too long.
process.argv.length = 3;
const { default: t, TestBase } = await import("tap");
// Otherwise a file with a teardown would end the whole run after its last test.
t.removeAllListeners("idle");

function reportStrayError(error: unknown): void {
  t.fail("an error was thrown outside of a running case", { error: inspect(error), at: null });
}

/**
 * Keeps the process alive after an error that tap cannot trace to a test. An `uncaughtException`
 * listener would not do: tap then stops failing the case that has thrown.
 */
function captureUntracedError(): void {
  const isHandled =
    process.hasUncaughtExceptionCaptureCallback() || process.listenerCount("uncaughtException") > 0;
  if (!isHandled) process.once("uncaughtException", reportStrayError);
}

process.on("uncaughtExceptionMonitor", captureUntracedError);
// tap passes the error of an ended case to the root test, which would end with all later cases.
const endWithError = t.threw;
t.threw = reportStrayError;
// When nothing is left that a case could wait for, only that case fails. tap's listener, which it
// adds with the pipe, would end the root test.
t.pipe(process.stdout);
process.removeAllListeners("beforeExit");
process.on("beforeExit", () => {
  for (const stuck of [...t.activeSubtests]) if (stuck instanceof TestBase) stuck.endAll(true);
});

const skippedSteps = process.env[skippedStepsVariable];
// The processes that tests start have no channel to the runner.
delete process.env[skippedStepsVariable];
const { StepReporter } = await import("./test-step-reporter.ts");
const steps =
  skippedSteps === undefined ? undefined : new StepReporter(t, JSON.parse(skippedSteps));
steps?.watchExit(files.at(-1) ?? "");

for (const file of files) {
  const from = performance.now();
  steps?.startFile(file);
  await import(pathToFileURL(file).href).catch(reportStrayError);
  // Node would write the cache at exit, too late for child processes and parallel jobs.
  flushCompileCache();
  if (!t.idle) await new Promise<void>((done) => t.once("idle", done));
  // The root test has timed out, or the file has ended it. The runner starts the other files anew.
  if (t.ended) process.exit(1);
  steps?.endFile(file);
  // A file may have enabled parallel execution for its own cases.
  t.jobs = 1;
  t.comment(`${file} took ${Math.round(performance.now() - from)} ms`);
  // tap would hold that line back until the next result, and lose it if the next file crashes.
  t.parser.emitResult();
}
// An ended test can record no failure.
process.off("uncaughtExceptionMonitor", captureUntracedError);
t.threw = endWithError;
t.end();
