// Draws the sequence of a seed.

import { type Random, seededRandom } from "../../src/lib/index.ts";
import { type User, users } from "./site.ts";
import {
  describeVersion,
  drawPool,
  failures,
  mistakes,
  pick,
  type Version,
  withFault,
} from "./versions.ts";
import { type Way, ways } from "./ways.ts";

export type Step =
  | { readonly kind: "deploy"; readonly user: User; readonly version: Version }
  /** Goes back by that many successful deploys. For 0, it leaves the choice to the cluster. */
  | { readonly kind: "rollback"; readonly user: User; readonly distance: number }
  | { readonly kind: "down" | "restore" };

export type Sequence = { readonly way: Way; readonly steps: readonly Step[] };

/** The seeds of a block share its pools, and so the results of new clusters. */
const blockSize = 2_000;
/** A prime, so that each pool meets each way. */
const poolsPerBlock = 101;
const poolSize = 3;
const stepCount = 6;
/** The ways with releases have more that can go wrong, and take less time. */
const turns = [...ways, ...ways.filter(({ hasReleases }) => hasReleases)];

export function drawSequence(seed: number): Sequence {
  const poolNumber = Math.floor(seed / blockSize) * poolsPerBlock + (seed % poolsPerBlock);
  const pool = drawPool(seededRandom(-poolNumber), poolSize);
  const random = seededRandom(seed);
  const first = { kind: "deploy", user: "ann", version: pick(random, pool) } as const;
  const others = Array.from({ length: stepCount - 1 }, () => drawStep(random, pool));
  return { way: turns[seed % turns.length] as Way, steps: [first, ...others] };
}

function drawStep(random: Random, pool: readonly Version[]): Step {
  const user = pick(random, users);
  const version = pick(random, pool);
  const deploy = (each: Version) => ({ kind: "deploy", user, version: each }) as const;
  const share = random.next();
  if (share < 0.5) return deploy(version);
  if (share < 0.7) return deploy(withFault(version, pick(random, failures)));
  if (share < 0.76) return deploy(withFault(version, pick(random, mistakes)));
  if (share < 0.88) return { kind: "rollback", user, distance: pick(random, [0, 1, 2]) };
  return { kind: share < 0.94 ? "down" : "restore" };
}

export function describeStep(step: Step): string {
  if (step.kind === "rollback") return `${step.user} rolls back by ${step.distance || "default"}`;
  if (step.kind !== "deploy") return step.kind;
  const { user, version } = step;
  return `${user} deploys {${describeVersion(version)}}${version.fault ? `: ${version.fault}` : ""}`;
}
