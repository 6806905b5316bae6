// Turns the test runner's command line into jobs.

import { existsSync, globSync, statSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import {
  engineUnavailable,
  parseEngine,
  type SandboxEngine,
  type TestEngine,
} from "./engines/engines.ts";
import { root } from "./run.ts";
import {
  assignEngines,
  chooseTier,
  onEngine,
  type PlannedJob,
  planJobs,
  runsIn,
  tierEngines,
} from "./test-plan.ts";
import { readResults, selectLatest } from "./test-record.ts";
import { type Durations, selectShard, sumDurations } from "./test-shards.ts";
import { type Tier, tiers } from "./test-tiers.ts";

export const usage = `usage: npm test -- [--tier ${tiers.join("|")}] [--long] [--failed] [--restart] [--engine NAME] [--shard I/N [--durations FILE]] [PATH…]`;

export const resultsDirectory = join(root, ".tap", "results");

type TestRequest = {
  readonly tier: Tier;
  readonly jobs: readonly PlannedJob[];
  readonly onlyFailed: boolean;
  readonly restarts: boolean;
  /** Equal for the commands that resume each other's run. Undefined if a run is never resumed. */
  readonly command: string | undefined;
};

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

/** The tier's engines besides Docker. As with any missing tool, their tests can be skipped. */
function findOtherEngines(tier: Tier): readonly TestEngine[] {
  const others = tierEngines[tier].filter((engine) => engine !== "docker-new");
  return others.filter((engine) => {
    const problem = engineUnavailable(engine);
    if (problem !== undefined) console.log(`skipping the tests on ${engine}: ${problem}`);
    return problem === undefined;
  });
}

export function listEngines(jobs: readonly PlannedJob[]): readonly SandboxEngine[] {
  return [...new Set(jobs.flatMap((job) => job.engine ?? []))];
}

/** Shards cannot use the checkout's own record: it differs by host, and each shard changes it. */
function readShardDurations(file: string | undefined): Durations {
  if (file === undefined) return new Map();
  const path = resolve(root, file);
  if (path.startsWith(`${resultsDirectory}/`)) {
    throw new Error(`Each shard changes ${file}. Give all shards the same copy of it.`);
  }
  const results = selectLatest(readResults(path));
  if (results.length > 0) return sumDurations(results);
  throw new Error(`${path} has no results. Copy them from ${resultsDirectory}/TIER.jsonl.`);
}

/** The variables that select cases or seeds, as `SKEIN_STACKS` does. */
function listTestVariables(): readonly string[] {
  const variables = Object.entries(process.env).map(([name, value]) => `${name}=${value}`);
  return variables.filter((variable) => /^(SKEIN|SIM|TAP)_/.test(variable)).sort();
}

/** @throws if the arguments are invalid, or name an engine that is not installed. */
export function readArguments(args: readonly string[]): TestRequest {
  const { values, positionals } = parseArgs({
    args,
    allowPositionals: true,
    options: {
      tier: { type: "string", default: "fast" },
      long: { type: "boolean", default: false },
      failed: { type: "boolean", default: false },
      restart: { type: "boolean", default: false },
      engine: { type: "string" },
      shard: { type: "string", default: "1/1" },
      durations: { type: "string" },
    },
  });
  const tier = chooseTier(values);
  const paths = positionals.length === 0 ? ["test"] : positionals;
  const files = paths.flatMap((path) => findFiles(path, tier));
  const engine = parseEngine(values.engine);
  // The engines come afterwards, because hosts may have different ones.
  const shard = selectShard(
    planJobs(files, tier),
    values.shard,
    readShardDurations(values.durations),
  );
  if (shard === undefined) throw new Error(`Invalid shard "${values.shard}".`);
  const jobs = engine
    ? shard.map((job) => onEngine(job, engine))
    : assignEngines(shard, tier, findOtherEngines(tier));
  const problem = listEngines(jobs).map(engineUnavailable).find(Boolean);
  if (problem !== undefined) throw new Error(`This run ${problem}`);

  const isResumable = (tier === "full" || tier === "long") && !values.failed;
  const absolutePaths = paths.map((path) => resolve(root, path)).sort();
  const command = JSON.stringify([absolutePaths, engine, values.shard, listTestVariables()]);
  return {
    tier,
    jobs,
    onlyFailed: values.failed,
    restarts: values.restart,
    command: isResumable ? command : undefined,
  };
}
