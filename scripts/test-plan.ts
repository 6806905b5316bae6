import { basename } from "node:path";
import type { TestEngine } from "./engines/engines.ts";
import type { TestJob } from "./test-jobs.ts";

/**
 * Decides from a test file's path when and how it runs. The tags in `NAME.TAG….test.ts` are
 * described in CONTRIBUTING.md.
 */
export const tiers = ["fast", "ci", "full", "long"] as const;
export type Tier = (typeof tiers)[number];

const modes = ["isolated", "alone", "shared"] as const;
const knownTags: readonly string[] = [...tiers, ...modes];

/** Timeouts for a hanging job, far above what any takes on a busy host. */
const timeoutSeconds = { fast: 1_200, ci: 900, full: 2_400, long: 7_200 } as const;

/** The tier that `--tier` and `--long` ask for. */
export function chooseTier(flags: { readonly tier: string; readonly long: boolean }): Tier {
  const tier = tiers.find((each) => each === flags.tier);
  if (tier === undefined) throw new Error(`Unknown tier "${flags.tier}".`);
  return flags.long ? "long" : tier;
}

function hasTag(file: string, tag: Tier | (typeof modes)[number]): boolean {
  const tags = basename(file).split(".").slice(1, -2);
  const unknown = tags.find((each) => !knownTags.includes(each));
  if (unknown !== undefined) {
    throw new Error(`${file}: unknown tag "${unknown}"; use ${knownTags.join(", ")}`);
  }
  return tags.includes(tag);
}

function tierOf(file: string): Tier {
  const tagged = tiers.find((tier) => hasTag(file, tier));
  if (tagged !== undefined) return tagged;
  if (file.startsWith("test/e2e/")) return "full";
  return file.startsWith("test/released/") ? "ci" : "fast";
}

/**
 * `fast` and `ci` run only their own files, because `.ci/run` runs one after the other. `full` loads
 * the long files too, which then list their cases as skipped.
 */
export function runsIn(file: string, tier: Tier): boolean {
  return tier === "full" || tier === "long" || tierOf(file) === tier;
}

export type Phase = "unit" | "sim" | "e2e" | "alone";
export type PlannedJob = TestJob & { readonly phase: Phase; readonly engine?: TestEngine };

function phaseOf(file: string): Phase {
  if (hasTag(file, "alone")) return "alone";
  if (/^test\/(e2e|released)\//.test(file)) return "e2e";
  return file.startsWith("test/sim/") && tierOf(file) !== "fast" ? "sim" : "unit";
}

/**
 * The folder directly below `test/`. Loading the sources takes seconds, so smaller groups cost more
 * than their tests. Kubernetes is apart, so that the features do not outlast all other jobs.
 */
function areaOf(file: string): string {
  const kubernetes = "test/features/kubernetes";
  return file.startsWith(`${kubernetes}/`) ? kubernetes : file.split("/", 2).join("/");
}

/** Files with the same job name run in one process. */
function jobNameOf(file: string): string {
  if (hasTag(file, "shared")) return "test/e2e/**/*.shared.test.ts";
  const isGrouped = tierOf(file) === "fast" && phaseOf(file) === "unit";
  return isGrouped && !hasTag(file, "isolated") ? areaOf(file) : file;
}

/** The jobs with the most files come first, so that no large one is left running at the end. */
export function planJobs(files: readonly string[], tier: Tier): readonly PlannedJob[] {
  return [...Map.groupBy([...new Set(files)].sort(), jobNameOf)]
    .sort(([, a], [, b]) => b.length - a.length)
    .map(([name, group]) => {
      const [first = name] = group;
      const phase = phaseOf(first);
      return {
        name,
        phase,
        argv: name === first ? group : ["scripts/test-together.ts", ...group],
        timeoutSeconds: timeoutSeconds[tier],
        isLowPriority: phase === "sim",
      };
    });
}

/** The engines on which a tier repeats the tests of the Docker runtime. */
export const tierEngines: Readonly<Record<Tier, readonly TestEngine[]>> = {
  fast: [],
  ci: ["docker-new"],
  full: ["docker-new", "podman"],
  long: ["docker-new", "podman"],
};

export function onEngine(job: PlannedJob, engine: TestEngine): PlannedJob {
  return { ...job, name: `${job.name} on ${engine}`, engine };
}

/** Adds a job per engine for each file that tests the Docker runtime against a real engine. */
export function repeatOnEngines(
  jobs: readonly PlannedJob[],
  engines: readonly TestEngine[],
): readonly PlannedJob[] {
  return jobs.flatMap((job) =>
    job.name.startsWith("test/agent/runtime/docker/")
      ? [job, ...engines.map((engine) => onEngine(job, engine))]
      : job,
  );
}

/** The jobs of shard `i/n`; undefined if the text names no shard. */
export function selectShard<T>(jobs: readonly T[], shard: string): readonly T[] | undefined {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(shard)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count) return undefined;
  return jobs.filter((_, position) => position % count === index - 1);
}

const deferral = "runs with npm run test:full";

/** The skip reason of a case that belongs to a higher tier than its file. */
export function deferTo(tier: "full" | "long"): string {
  return tier === "long" ? `${deferral} -- --long` : deferral;
}

/** Whether a case was skipped for its tier, and not for something that this host lacks. */
export function isDeferred(skip: string): boolean {
  return skip.includes(deferral);
}
