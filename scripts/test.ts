import { randomInt } from "node:crypto";
import { appendFileSync, globSync, mkdirSync, rmSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join, relative } from "node:path";
import { messageOf } from "../src/lib/index.ts";
import { lazy } from "../src/lib/lazy.ts";
import type { SandboxEngine } from "./engines/engines.ts";
import { ensureHostEngine, removeFromHostEngine, startSandbox } from "./engines/start.ts";
import { prefixOf } from "./leftovers/owner.ts";
import { removeAbandoned, removeLeftovers } from "./leftovers/remove.ts";
import { buildPackage } from "./package.ts";
import { compileCache, root } from "./run.ts";
import { TapLines } from "./tap-lines.ts";
import { listEngines, readArguments, resultsDirectory, usage } from "./test-arguments.ts";
import { type FileResult, runJob } from "./test-jobs.ts";
import { TestLocks } from "./test-locks.ts";
import { type Phase, type PlannedJob, usesHostEngine } from "./test-plan.ts";
import { listNames, nameOf, selectLatest, TestRecord } from "./test-record.ts";
import { describeRevision } from "./test-revision.ts";
import { sortByDuration, sumDurations } from "./test-shards.ts";
import { formatRevisions, judgeSkips, summarize } from "./test-summary.ts";

/**
 * `npm test`, `npm run test:ci` and `npm run test:full`. Installs nothing. Every job gets a line
 * and every failure its diagnostics; the complete TAP output is in `.tap/runs/`.
 */

const stateDirectory = join(root, ".tap");
/** The reports of a tier's older runs are deleted. */
const keptReports = 10;

function readRequest() {
  try {
    return readArguments(process.argv.slice(2));
  } catch (error) {
    console.error(`${messageOf(error)}\n${usage}`);
    process.exit(2);
  }
}

const request = readRequest();
const { tier } = request;
const stopping = new AbortController();
const { signal } = stopping;
const locks = new TestLocks({
  tier,
  description: `the ${tier} tier in ${root} (process ${process.pid})`,
  print: console.log,
});

/** Only the long tier searches for new bugs with a random seed. A resumed run keeps its seed. */
function withSeed(jobs: readonly PlannedJob[], record: TestRecord): readonly PlannedJob[] {
  const randomSeed = tier === "long" ? String(randomInt(1, 2 ** 31)) : undefined;
  const seed = process.env["SIM_FROM"] ?? record.run[0]?.seed ?? randomSeed;
  if (seed !== undefined) console.log(`seeds start at ${seed}: SIM_FROM=${seed} repeats them`);
  return jobs.map((job) => ({ ...job, seed }));
}

/** The jobs that this process has to run, in their order. */
function selectJobs(record: TestRecord): readonly PlannedJob[] {
  const jobs = request.onlyFailed
    ? record.selectFailed(request.jobs)
    : withSeed(record.selectUnfinished(request.jobs), record);
  if (record.run.length > 0) {
    const [left, all] = [listNames(jobs).size, listNames(request.jobs).size];
    console.log(`resuming a run with ${left} of ${all} files left; --restart starts a new one`);
    for (const line of formatRevisions(selectLatest(record.run))) console.log(line);
  }
  return sortByDuration(jobs, sumDurations(record.latest));
}

function createReportDirectory(): string {
  const earlier = globSync(join(stateDirectory, "runs", `*-${tier}`)).sort();
  for (const old of earlier.slice(0, 1 - keptReports)) rmSync(old, { recursive: true });
  const time = new Date().toISOString().replace(/[-:]|\.\d+/g, "");
  const directory = join(stateDirectory, "runs", `${time}-${tier}`);
  mkdirSync(directory, { recursive: true });
  return directory;
}

/** Starts the engines that the jobs need. Returns the command that enters each one's sandbox. */
async function startEngines(
  jobs: readonly PlannedJob[],
  reports: string,
  cleanup: AsyncDisposableStack,
): Promise<ReadonlyMap<SandboxEngine, readonly string[]>> {
  const optionsFor = (name: string) => ({ logFile: join(reports, `${name}.log`), cleanup, signal });
  if (jobs.some((job) => usesHostEngine(job, tier))) {
    await ensureHostEngine(optionsFor("dockerd"));
    cleanup.defer(() => removeFromHostEngine(prefixOf(process.pid)));
  }
  const wrappers = new Map<SandboxEngine, readonly string[]>();
  for (const engine of listEngines(jobs)) {
    wrappers.set(engine, await startSandbox(engine, optionsFor(engine)));
  }
  return wrappers;
}

async function runAll(
  jobs: readonly PlannedJob[],
  reports: string,
  onResult: (job: PlannedJob, result: FileResult) => void,
): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => removeLeftovers(prefixOf(process.pid)));
  const wrappers = await startEngines(jobs, reports, cleanup);
  const printer = new TapLines(console.log);
  const env: Record<string, string> = {
    ...compileCache,
    // Daemons that run directly on this host must not change its firewall and routes.
    SKEIN_NAMES: "off",
    SKEIN_ISSUER: "local",
    SKEIN_IMAGE_UPDATE_CHECK: "off",
    SKEIN_TIER: tier,
  };

  async function runPhase(phase: Phase, concurrency: number): Promise<void> {
    const queue = jobs.filter((job) => job.phase === phase).values();
    const onOutput = (lines: readonly string[]) => {
      appendFileSync(join(reports, `${phase}.tap`), `${lines.join("\n")}\n`);
      for (const line of lines) printer.push(line);
    };
    const options = { env: { ...env }, onOutput };
    const work = async () => {
      for (const job of queue) {
        const wrapper = job.engine && wrappers.get(job.engine);
        await locks.runJob(
          job,
          { signal, onResult: (result) => onResult(job, result) },
          (part, attempt) => runJob({ ...part, wrapper }, { ...options, ...attempt }),
        );
      }
    };
    await Promise.all(Array.from({ length: concurrency }, work));
  }

  /** End-to-end tests run the bundle: users install it, and its daemon starts in half the time. */
  const provideBundle = lazy(async () => {
    if (signal.aborted || !jobs.some(({ phase }) => phase === "e2e" || phase === "alone")) return;
    const directory = join(stateDirectory, `package-${tier}`);
    rmSync(directory, { recursive: true, force: true });
    env["SKEIN_BUNDLED"] = await buildPackage(directory);
  });

  // Simulations use virtual time, so they can run whenever other tests are idle.
  const simulating = runPhase("sim", 1);
  const unitJobs = Math.max(2, Math.floor(availableParallelism() / 2));
  if (tier === "fast") {
    // The tests of the bundle would build their own.
    await provideBundle();
    // Its few end-to-end files mostly wait, and so do many others: one more job fills the gaps.
    await Promise.all([runPhase("unit", unitJobs + 1), runPhase("e2e", 1)]);
  } else {
    await runPhase("unit", unitJobs);
    await provideBundle();
    // Each job runs up to five nodes. With less than one core per job, daemons miss heartbeats.
    await runPhase("e2e", Math.min(3, availableParallelism()));
  }
  await simulating;
  await runPhase("alone", 1);
}

/** Returns a function that names the code under test, which may be edited during a long run. */
function followRevision(): () => string {
  const first = describeRevision();
  // Asking git after each of its many files would take a large part of the run.
  if (tier === "fast") return () => first;
  return () => {
    const current = describeRevision();
    return current === first ? first : `${first}, edited meanwhile to ${current}`;
  };
}

/** Returns the exit status. */
async function main(): Promise<number> {
  await locks.acquireRun(signal);
  await locks.whileCleaning(removeAbandoned, signal);
  const record = new TestRecord({ directory: resultsDirectory, tier, command: request.command });
  if (request.restarts) record.endRun();
  const jobs = selectJobs(record);
  if (request.onlyFailed && jobs.length === 0) {
    console.log(`No failure of these tests is recorded for the ${tier} tier.`);
    return 0;
  }
  const reports = createReportDirectory();
  const startedAt = performance.now() - (record.run.at(-1)?.runMs ?? 0);
  const readRunMs = () => Math.round(performance.now() - startedAt);
  const readRevision = followRevision();
  await runAll(jobs, reports, ({ engine, seed }, result) => {
    const context = { engine, seed, revision: readRevision(), runMs: readRunMs() };
    record.add({ ...judgeSkips(result, tier), ...context });
  });
  if (signal.aborted && request.command !== undefined)
    console.log("The same command resumes this run.");
  signal.throwIfAborted();

  // A file may have been deleted while the run was interrupted.
  const requested = listNames(request.jobs);
  const results = record.run.filter((result) => requested.has(nameOf(result)));
  const summary = summarize(results, { tier, tookMs: readRunMs() });
  console.log(`complete output: ${relative(root, reports)}`);
  console.log(summary.lines.join("\n"));
  record.endRun();
  return summary.isOk ? 0 : 1;
}

for (const name of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(name, () => stopping.abort());
}
// The reader of a pipe has ended, as `head` does, or as `tee` does on Ctrl-C.
process.stdout.on("error", () => stopping.abort());
try {
  process.exitCode = await main();
} catch (error) {
  if (error !== signal.reason) throw error;
  process.exit(130);
}
