import { createWriteStream, existsSync, globSync, mkdirSync, rmSync, statSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { buildPackage } from "./package.ts";
import { compileCache, root } from "./run.ts";
import { TapLines } from "./tap-lines.ts";
import { type FileTime, runJobs, type TestJob } from "./test-jobs.ts";
import { ensureTestTools } from "./test-tools.ts";

/**
 * `npm test`: installs what is missing, then every test. What cannot run here is skipped
 * with its reason, listed at the end and counted, after the files that took longest.
 * Every file gets a line, every failure its diagnostics and a line at the end; all TAP is in `.tap/`.
 * `npm test -- test/raft` runs only the files below a path; `--long` adds what takes minutes, as
 * before a release.
 */
const asked = process.argv.slice(2).filter((each) => each !== "--long");
const isLong = asked.length < process.argv.length - 2;
const unknown = asked.find((path) => !existsSync(join(root, path)));
if (unknown !== undefined) {
  console.error(`npm test takes --long and paths below ${root}; there is no ${unknown}.`);
  process.exit(2);
}

/** Their files share nothing but code, so one process runs all of a folder. */
const together = [
  ...["agent", "api", "cluster", "daemon", "docs", "events", "fuzz", "gossip", "intents"],
  ...["attention", "certificates", "kernel", "live", "raft", "raft-log", "scheduler", "spec"],
  "page",
].map((name) => `test/${name}`);

/**
 * Nothing may run beside them: they hold the product to what it may use and to short times, or
 * drive Chromium, which drops its requests whenever a container changes the host's addresses.
 */
const timed = [
  "hostile",
  "main-job",
  "page",
  ...(isLong ? ["idle", "names-load", "edge", "autoscale-machines"] : []),
].map((name) => `test/e2e/${name}.test.ts`);

/** They take more than a minute and begin first, so that none is left alone at the end. */
const lengthy = [
  "demo",
  "jobs",
  "names",
  "names-idle",
  "nodes",
  "printed",
  "stacks",
  "trust",
  "updates",
].map((name) => `test/e2e/${name}.test.ts`);

const slowestShown = 10;

function filesBelow(path: string): readonly string[] {
  const isFolder = statSync(join(root, path)).isDirectory();
  return isFolder ? globSync(join(path, "**/*.test.ts"), { cwd: root }).sort() : [path];
}

/** A job for each file, or for its folder where that is asked for as a whole. */
function jobsOf(files: readonly string[], timeoutSeconds: number): readonly TestJob[] {
  const whole = together.filter((folder) => filesBelow(folder).every((f) => files.includes(f)));
  const others = files.filter((file) => !whole.some((folder) => file.startsWith(`${folder}/`)));
  return [
    ...whole.map((name) => ({
      name,
      argv: ["scripts/test-together.ts", ...filesBelow(name)],
      timeoutSeconds: 3 * timeoutSeconds,
    })),
    ...others.map((name) => ({ name, argv: [name], timeoutSeconds })),
  ];
}

const files = (asked.length === 0 ? ["test"] : asked).flatMap(filesBelow);
const isEndToEnd = (file: string): boolean => /^test\/(e2e|released)\//.test(file);
const simulated = files.filter((file) => file.startsWith("test/sim/"));
const unit = files.filter((file) => !isEndToEnd(file) && !simulated.includes(file));
const others = files
  .filter((file) => isEndToEnd(file) && !timed.includes(file))
  .sort((a, b) => Number(lengthy.includes(b)) - Number(lengthy.includes(a)));
const alone = files.filter((file) => timed.includes(file));

const stopping = new AbortController();
const stopTools = await ensureTestTools({ isLong });
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.once(signal, async () => {
    stopping.abort();
    await stopTools();
    process.kill(process.pid, signal);
  });
}
const reports = join(root, ".tap");
mkdirSync(reports, { recursive: true });

let failedJobs = 0;
let passed = 0;
const failures: string[] = [];
const skips: string[] = [];
const times: FileTime[] = [];

async function runRound(name: string, jobs: readonly TestJob[], atOnce: number): Promise<void> {
  if (jobs.length === 0) return;
  const report = createWriteStream(join(reports, `${name}.tap`));
  const lines = new TapLines((line) => console.log(line));
  const result = await runJobs(jobs, {
    atOnce,
    // Daemons on this host itself leave its firewall and routes alone.
    env: {
      ...compileCache,
      SKEIN_NAMES: "off",
      SKEIN_ISSUER: "local",
      ...(isLong && { SKEIN_LONG: "1" }),
    },
    signal: stopping.signal,
    onLine: (line) => {
      report.write(`${line}\n`);
      lines.push(line);
    },
  });
  await new Promise((resolve) => report.end(resolve));
  failedJobs += result.failed;
  times.push(...result.times);
  passed += lines.totals.passed;
  failures.push(...lines.totals.failures);
  skips.push(...lines.totals.skips);
}

// Their time is virtual, so they can run whenever the others wait.
const modest = jobsOf(simulated, 2_400).map((job) => ({ ...job, isModest: true }));
const simulating = runRound("sim", modest, 1);
await runRound("unit", jobsOf(unit, 300), 2);
if (files.some(isEndToEnd)) {
  // It is what people install, and a daemon of it starts with half the work.
  const directory = join(reports, "package");
  rmSync(directory, { recursive: true, force: true });
  process.env["SKEIN_BUNDLED"] = await buildPackage(directory);
}
// One plays up to five machines. With less than a core for it, daemons miss each other's heartbeats.
await runRound("e2e", jobsOf(others, isLong ? 1_800 : 600), Math.min(3, availableParallelism()));
await simulating;
await runRound("e2e-timed", jobsOf(alone, 900), 1);
await stopTools();
console.log("slowest files:");
for (const [file, ms] of times.toSorted(([, a], [, b]) => b - a).slice(0, slowestShown)) {
  console.log(`${(ms / 1_000).toFixed(1).padStart(7)} s  ${file}`);
}
for (const skip of skips) console.log(`skipped: ${skip}`);
for (const failure of failures) console.log(`failed: ${failure}`);
console.log(`${passed} passed, ${failures.length} failed, ${skips.length} skipped`);
process.exit(failedJobs > 0 || failures.length > 0 ? 1 : 0);
