import {
  chmodSync,
  createWriteStream,
  existsSync,
  globSync,
  mkdirSync,
  mkdtempDisposableSync,
  rmSync,
  statSync,
} from "node:fs";
import { availableParallelism, tmpdir } from "node:os";
import { join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../src/lib/index.ts";
import { lazy } from "../src/lib/lazy.ts";
import { stopProcessesIn } from "./demo/teardown.ts";
import { engineUnavailable, parseEngine, type TestEngine } from "./engines/engines.ts";
import { ensureHostEngine, startUnpackedEngine } from "./engines/start.ts";
import { buildPackage } from "./package.ts";
import { compileCache, root } from "./run.ts";
import { TapLines } from "./tap-lines.ts";
import { type FileTime, runJobs } from "./test-jobs.ts";
import {
  chooseTier,
  onEngine,
  type Phase,
  planJobs,
  repeatOnEngines,
  runsIn,
  selectShard,
  type Tier,
  tierEngines,
  tiers,
} from "./test-plan.ts";
import { summarize } from "./test-summary.ts";

/**
 * `npm test`, `npm run test:ci` and `npm run test:full`. Installs nothing. Every job gets a line
 * and every failure its diagnostics; the complete TAP output is in `.tap/`.
 */
const usage = `usage: npm test -- [--tier ${tiers.join("|")}] [--long] [--engine NAME] [--shard I/N] [PATH…]`;

/** A folder's files of this tier. A file that is named runs whatever its tier. */
function findFiles(argument: string, tier: Tier): readonly string[] {
  const path = resolve(root, argument);
  if (!existsSync(path)) throw new Error(`${path} does not exist.`);
  if (!statSync(path).isDirectory()) return [relative(root, path)];
  const files = globSync("test/**/*.test.ts", { cwd: root }).filter(
    (file) => join(root, file).startsWith(`${path}/`) && runsIn(file, tier),
  );
  if (files.length > 0) return files;
  throw new Error(`${argument} has no tests in the ${tier} tier.`);
}

/** The tier's engines. As with any missing tool, only the ci tier fails without one. */
function findEngines(tier: Tier): readonly TestEngine[] {
  return tierEngines[tier].filter((engine) => {
    const problem = tier === "ci" ? undefined : engineUnavailable(engine);
    if (problem !== undefined) console.log(`skipping the tests on ${engine}: ${problem}`);
    return problem === undefined;
  });
}

function readArguments() {
  try {
    const { values, positionals } = parseArgs({
      allowPositionals: true,
      options: {
        tier: { type: "string", default: "fast" },
        long: { type: "boolean", default: false },
        engine: { type: "string" },
        shard: { type: "string", default: "1/1" },
      },
    });
    const tier = chooseTier(values);
    const paths = positionals.length === 0 ? ["test"] : positionals;
    const files = paths.flatMap((path) => findFiles(path, tier));
    const engine = parseEngine(values.engine);
    const planned = planJobs(files, tier);
    const all = engine
      ? planned.map((job) => onEngine(job, engine))
      : repeatOnEngines(planned, findEngines(tier));
    const jobs = selectShard(all, values.shard);
    if (jobs === undefined) throw new Error(`Invalid shard "${values.shard}".`);
    const engines = new Set(jobs.flatMap((job) => job.engine ?? []));
    const problem = [...engines].map(engineUnavailable).find(Boolean);
    if (problem !== undefined) throw new Error(`This run ${problem}`);
    return { tier, jobs, engines };
  } catch (error) {
    console.error(`${messageOf(error)}\n${usage}`);
    process.exit(2);
  }
}

const { tier, jobs, engines } = readArguments();
const wrappers = new Map<TestEngine, readonly string[]>();
const reports = join(root, ".tap");
const stopping = new AbortController();
const lines = new TapLines((line) => console.log(line));
const times: FileTime[] = [];
const failedJobs: string[] = [];
const env: Record<string, string> = {
  ...compileCache,
  // Daemons that run directly on this host must not change its firewall and routes.
  SKEIN_NAMES: "off",
  SKEIN_ISSUER: "local",
  SKEIN_TIER: tier,
};

async function runPhase(phase: Phase, concurrency: number): Promise<void> {
  const own = jobs
    .filter((job) => job.phase === phase)
    .map((job) => ({ ...job, wrapper: job.engine && wrappers.get(job.engine) }));
  if (own.length === 0 || stopping.signal.aborted) return;
  const report = createWriteStream(join(reports, `${tier}-${phase}.tap`));
  const result = await runJobs(own, {
    concurrency,
    env: { ...env },
    signal: stopping.signal,
    onLine: (line) => {
      report.write(`${line}\n`);
      lines.push(line);
    },
  });
  await new Promise((done) => report.end(done));
  failedJobs.push(...result.failed);
  times.push(...result.times);
}

/** Gives the tests a temporary and a home directory that are removed with all that runs in them. */
function useScratchDirectory(cleanup: AsyncDisposableStack): void {
  // Not in the checkout: sockets are created here, and their paths are limited to 107 bytes.
  const { path } = cleanup.use(mkdtempDisposableSync(join(tmpdir(), "skein-")));
  cleanup.defer(() => stopProcessesIn(path));
  // As root, some tests switch to another user.
  chmodSync(path, 0o711);
  env["TMPDIR"] = path;
  env["HOME"] = join(path, "home");
  mkdirSync(env["HOME"]);
}

/** End-to-end tests run the bundle: users install it, and its daemon starts in half the time. */
const provideBundle = lazy(async () => {
  if (!jobs.some(({ phase }) => phase === "e2e" || phase === "alone")) return;
  const directory = join(reports, "package");
  rmSync(directory, { recursive: true, force: true });
  env["SKEIN_BUNDLED"] = await buildPackage(directory);
});

async function runAll(): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  mkdirSync(reports, { recursive: true });
  const engineOptions = (name: string) => ({
    logFile: join(reports, `${name}.log`),
    cleanup,
    signal: stopping.signal,
  });
  if (tier === "fast") useScratchDirectory(cleanup);
  else await ensureHostEngine(engineOptions("dockerd"));
  for (const engine of engines)
    wrappers.set(engine, await startUnpackedEngine(engine, engineOptions(engine)));
  // Simulations use virtual time, so they can run whenever other tests are idle.
  const simulating = runPhase("sim", 1);
  // The tests of the bundle would build their own.
  if (tier === "fast") await provideBundle();
  await runPhase("unit", Math.max(2, Math.floor(availableParallelism() / 2)));
  await provideBundle();
  // Each job runs up to five nodes. With less than one core per job, daemons miss heartbeats.
  await runPhase("e2e", Math.min(3, availableParallelism()));
  await simulating;
  await runPhase("alone", 1);
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(signal, () => stopping.abort());
}
await runAll();
if (stopping.signal.aborted) process.exit(130);
const summary = summarize({ ...lines.totals, times, failedJobs }, tier);
console.log(summary.lines.join("\n"));
process.exitCode = summary.isOk ? 0 : 1;
