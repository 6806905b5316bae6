// Decides from a test file's path when and how it runs. The tags in `NAME.TAG….test.ts` are
// described in CONTRIBUTING.md.

import { existsSync, readFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import type { SandboxEngine, TestEngine } from "./engines/engines.ts";
import { root } from "./run.ts";
import type { TestJob } from "./test-jobs.ts";
import { type Tier, tiers } from "./test-tiers.ts";

const modes = ["isolated", "alone", "shared", "online"] as const;
const knownTags: readonly string[] = [...tiers, ...modes];

/** Timeouts for a hanging job, far above what any takes on a busy host. */
const timeoutSeconds = { fast: 1_200, ci: 900, full: 2_400, long: 7_200 } as const;
/** The limit of each case in `npm test`. With the time to examine it, a stuck one fails in a minute. */
const caseTimeoutSeconds = 45;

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

export function tierOf(file: string): Tier {
  const tagged = tiers.find((tier) => hasTag(file, tier));
  if (tagged !== undefined) return tagged;
  if (file.startsWith("test/e2e/")) return "full";
  return file.startsWith("test/released/") ? "ci" : "fast";
}

/**
 * A tier runs its own files, and `long` also those of `full`. These two repeat a file of the merge
 * gate only if they can add to it: seeds or cases, or an engine.
 */
export function runsIn(file: string, tier: Tier): boolean {
  const own = tierOf(file);
  if (own === tier) return true;
  if (tier === "fast" || tier === "ci" || own === "long") return false;
  return own === "full" || isEngineContract(file) || importsTier(file);
}

const filesThatImportTier = new Map([["test/tier.ts", true]]);

/** Whether a file can behave differently by tier: it, or a test helper of it, imports `tier.ts`. */
function importsTier(file: string): boolean {
  return filesThatImportTier.getOrInsertComputed(file, () => {
    if (!file.startsWith("test/") || !existsSync(join(root, file))) return false;
    const source = readFileSync(join(root, file), "utf8");
    const imports = source.matchAll(/^(?:import|export|\}) .*"(\.[^"]+\.ts)";$/gm);
    return imports.some(([, path = ""]) => importsTier(join(dirname(file), path)));
  });
}

function isEngineContract(file: string): boolean {
  return file.startsWith("test/agent/runtime/docker/") && tierOf(file) !== "fast";
}

export type Phase = "unit" | "sim" | "e2e" | "alone";
export type PlannedJob = TestJob & {
  readonly phase: Phase;
  /** The engine in whose sandbox it runs. Undefined for a job that runs directly on the host. */
  readonly engine?: SandboxEngine | undefined;
};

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

export function planJobs(files: readonly string[], tier: Tier): readonly PlannedJob[] {
  return [...Map.groupBy([...new Set(files)].sort(), jobNameOf)].map(([name, group]) => {
    const [first = name] = group;
    const phase = phaseOf(first);
    const isLimitedByCase = tier === "fast" && tierOf(first) === "fast";
    return {
      name,
      phase,
      files: group,
      timeoutSeconds: timeoutSeconds[tier],
      caseTimeoutSeconds: isLimitedByCase ? caseTimeoutSeconds : undefined,
      isLowPriority: phase === "sim",
    };
  });
}

/** The engines that `setup:test` unpacks for a tier. */
export const tierEngines: Readonly<Record<Tier, readonly TestEngine[]>> = {
  fast: [],
  ci: ["docker-new"],
  full: ["docker-new", "podman", "podman-old"],
  long: ["docker-new", "podman", "podman-old"],
};

/**
 * Decides where each job runs. Above the fast tier, that is the sandbox of the newest Docker. The
 * host's older Docker runs the earlier releases, and the runtime contracts are repeated on it and
 * on each of `otherEngines`.
 */
export function assignEngines(
  jobs: readonly PlannedJob[],
  tier: Tier,
  otherEngines: readonly TestEngine[],
): readonly PlannedJob[] {
  return jobs.flatMap((job): readonly PlannedJob[] => {
    const needsNoEngine = tier === "fast" || job.files.every((file) => tierOf(file) === "fast");
    if (needsNoEngine || isOnline(job)) return [job];
    if (job.name.startsWith("test/released/")) return [{ ...job, engine: "docker-host" }];
    // The oldest Podman gets only the main contracts, which are those of the ci tier.
    const others = otherEngines.filter(
      (name) => name !== "podman-old" || tierOf(job.name) === "ci",
    );
    const repeated = isEngineContract(job.name) ? (["docker-host", ...others] as const) : [];
    return [{ ...job, engine: "docker-new" }, ...repeated.map((engine) => onEngine(job, engine))];
  });
}

export function onEngine(job: PlannedJob, engine: SandboxEngine): PlannedJob {
  return isOnline(job) ? job : { ...job, name: `${job.name} on ${engine}`, engine };
}

/** A sandbox has no route to the internet, so these jobs run directly on the host. */
function isOnline({ files }: PlannedJob): boolean {
  return files.some((file) => hasTag(file, "online"));
}

/** Whether the job needs the host's own engine. Lower tiers only list the cases of a long file. */
export function usesHostEngine(job: PlannedJob, tier: Tier): boolean {
  const isOnlyListed = tier !== "long" && job.files.every((file) => tierOf(file) === "long");
  return isOnline(job) && !isOnlyListed;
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
