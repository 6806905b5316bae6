import { existsSync, globSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname } from "node:path";
import { parseArgs } from "node:util";
import { evaluateMutants, isKilled } from "./mutants/evaluate.ts";
import { sampleMutants } from "./mutants/sample.ts";
import { runsIn } from "./test-plan.ts";

/**
 * `npm run mutants -- FOLDER`: mutation testing. Applies a seeded sample of small changes to the
 * pure code in `src/FOLDER`, runs its fast tests and some simulation seeds on each, and lists the
 * survivors. `--again` skips the mutants that the last run with that seed killed. `--guards` only
 * turns off early exits, also in `io/`. `--tests` replaces the tests and the simulation.
 */
const seedsByFolder = new Map<string, Readonly<Record<string, number>>>([
  ["raft", { raft: 40, runner: 15 }],
  ["gossip", { gossip: 10 }],
  ["model/state", { cluster: 4 }],
  ["scheduler", { cluster: 4 }],
  ["agent", { cluster: 4 }],
  ["proxy/discovery", { cluster: 2 }],
  ["proxy", { cluster: 2 }],
  ["features/replication", { replication: 4 }],
]);

/** For the folders that `test/` does not mirror. */
const testFolders = new Map([["model/state/admission", "{api/server/admission,features/policy}"]]);

function exitWithUsage(message: string): never {
  const options =
    "[--count 200] [--seed 1] [--file NAME] [--guards] [--tests GLOB] [--jobs N] [--again]";
  console.error(
    `${message}\nusage: npm run mutants -- FOLDER ${options}\nFOLDER is below src/, such as raft.`,
  );
  process.exit(2);
}

function parsePositiveInteger(flag: string, text: string): number {
  return /^[1-9]\d*$/.test(text)
    ? Number(text)
    : exitWithUsage(`${flag} must be a positive integer, not "${text}".`);
}

function listDefaultTests(folder: string): readonly string[] {
  const files = globSync(`test/${testFolders.get(folder) ?? folder}/**/*.test.ts`);
  const fast = files.filter((file) => runsIn(file, "fast"));
  const isSimulated = Object.keys(seedsByFolder.get(folder) ?? {}).length > 0;
  return isSimulated ? [...fast, "scripts/mutants/seeds.ts"] : fast;
}

function abbreviate(code: string): string {
  const line = code.replaceAll(/\s+/g, " ");
  return line.length > 90 ? `${line.slice(0, 89)}…` : line;
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    count: { type: "string", default: "200" },
    seed: { type: "string", default: "1" },
    file: { type: "string", default: "*" },
    guards: { type: "boolean", default: false },
    tests: { type: "string", multiple: true },
    jobs: { type: "string", default: String(availableParallelism()) },
    again: { type: "boolean", default: false },
  },
});
const folder = positionals.join(" ");
if (folder === "" || !existsSync(`src/${folder}`)) exitWithUsage(`Unknown folder "${folder}".`);
const seeds = seedsByFolder.get(folder) ?? {};
const count = parsePositiveInteger("--count", values.count);
const seed = parsePositiveInteger("--seed", values.seed);
const jobs = parsePositiveInteger("--jobs", values.jobs);
const tests = values.tests ? globSync(values.tests) : listDefaultTests(folder);
if (tests.length === 0)
  exitWithUsage(
    `There are no tests in ${values.tests ?? `test/${folder}`}; choose some with --tests.`,
  );
const pattern = `src/${folder}/**/${values.file.replace(/\.ts$/, "")}.ts`;
const sample = await sampleMutants(pattern, { count, seed, onlyGuards: values.guards });
if (sample.length === 0) exitWithUsage(`There is nothing to mutate in ${pattern}.`);

// The `exit` handlers kill the running tests.
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => process.exit(1));
process.env["SKEIN_TIER"] = "fast";
process.env["SKEIN_MUTANTS_SEEDS"] = JSON.stringify(seeds);
const cacheFile = `.tap/mutants/${folder}-${seed}.json`;
const killed = new Set<string>(
  values.again && existsSync(cacheFile) ? JSON.parse(readFileSync(cacheFile, "utf8")) : [],
);
const verdicts = await evaluateMutants(
  sample.filter(({ id }) => !killed.has(id)),
  tests,
  { jobs, onProgress: (text) => console.error(`${Math.round(process.uptime())} s: ${text} …`) },
);
for (const [{ id }, verdict] of verdicts) if (isKilled(verdict)) killed.add(id);
mkdirSync(dirname(cacheFile), { recursive: true });
writeFileSync(cacheFile, JSON.stringify([...killed]));

const survivors = sample
  .filter(({ id }) => !killed.has(id))
  .sort((a, b) => a.file.localeCompare(b.file) || a.start - b.start);
for (const mutant of survivors) {
  const { file, line, original, replacement } = mutant;
  const note = verdicts.get(mutant) === "uncovered" ? "  (not covered)" : "";
  console.log(`${file}:${line}  ${abbreviate(original)}  ->  ${abbreviate(replacement)}${note}`);
}
const killedCount = sample.length - survivors.length;
const share = ((100 * killedCount) / sample.length).toFixed(1);
const hung = [...verdicts.values()].filter((verdict) => verdict === "hung").length;
console.log(
  `${folder}, seed ${seed}: ${killedCount} of ${sample.length} killed (${share} %), ${hung} by a timeout`,
);
