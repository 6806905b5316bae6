// Turns a seed into routine operations.

import { randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { numbers } from "../replication/cluster.ts";
import {
  type Component,
  type Format,
  formats,
  initialReplicas,
  type Mistake,
  mistakes,
} from "./release.ts";

const nodeOperations = [
  "skein node drain",
  "kubectl drain",
  "daemon restart",
  "reboot",
  "power loss",
  "full engine disk",
] as const;

export type Operation =
  | { kind: "update"; format: Format; component: Component; mistake?: Mistake }
  | { kind: "rollback" | "down and up" | "namespace restore"; format: Format }
  | { kind: "scale"; format: Format; replicas: number }
  | { kind: (typeof nodeOperations)[number]; node: number }
  | { kind: "upgrade" | "key rotation" | "slow daemon restart" };

/** The operations of a step overlap. Each starts `delayMs` after the step. */
export type Step = readonly (Operation & { delayMs?: number })[];

export type Plan = {
  /** Says how to repeat it. */
  readonly name: string;
  readonly databaseKind: "Deployment" | "StatefulSet";
  /** This format is deployed by commits to a Git source, and rolled back by reverting them. */
  readonly fromGit?: Format | undefined;
  readonly steps: readonly Step[];
};

/** The runs of each tier. */
export const standardRuns = {
  full: { seeds: [263], operations: 10 },
  long: { seeds: [1, 2, 3, 4, 263], operations: 25 },
};

const overlapChance = 0.5;
const maxDelayMs = 4_000;

/** A plan draws from these without replacement, so that a few seeds cover all of them. */
export function listOperations(): Operation[] {
  const operations: Operation[] = [
    { kind: "upgrade" },
    { kind: "key rotation" },
    { kind: "slow daemon restart" },
  ];
  for (const format of formats) {
    for (const component of ["web", "db"] as const) {
      operations.push({ kind: "update", format, component });
      for (const mistake of mistakes)
        operations.push({ kind: "update", format, component, mistake });
    }
    operations.push({ kind: "update", format, component: "cron", mistake: "failing job" });
    operations.push({ kind: "update", format, component: "db", mistake: "volume switch" });
    operations.push({ kind: "down and up", format }, { kind: "namespace restore", format });
    for (const replicas of [2, 4, 5]) {
      operations.push({ kind: "scale", format, replicas }, { kind: "rollback", format });
    }
  }
  for (const node of numbers) {
    for (const kind of nodeOperations) operations.push({ kind, node });
  }
  return operations;
}

/** Operations on the same subject do not overlap: Helm refuses that, and three nodes spare one. */
function subjectOf(operation: Operation): string {
  if ("format" in operation) return operation.format;
  const needsDaemons = operation.kind === "daemon restart" || operation.kind === "key rotation";
  return needsDaemons ? "daemons" : "drains";
}

function mayOverlap(a: Operation, b: Operation): boolean {
  const kinds = new Set([a.kind, b.kind]);
  // These can interrupt the other operation's command, which would have to be repeated.
  if (kinds.has("power loss") || kinds.has("upgrade")) return false;
  // The other operation might wait for a task that only this node can run.
  if (kinds.has("full engine disk")) return false;
  // A proxy without its daemon does not learn where the other operation has moved a database.
  if (kinds.has("slow daemon restart")) return false;
  if (kinds.has("namespace restore") && ("node" in a || "node" in b)) return false;
  // Two of three daemons would be down.
  if (kinds.has("reboot") && kinds.has("daemon restart")) return false;
  // The rotation would stop, and ask whether to go on without that node.
  if (kinds.has("reboot") && kinds.has("key rotation")) return false;
  return subjectOf(a) !== subjectOf(b);
}

/** Whether an operation would change something after the earlier ones. */
function hasEffect(operation: Operation, earlier: readonly Operation[]): boolean {
  const related = earlier.filter((other) => subjectOf(other) === subjectOf(operation));
  if (operation.kind === "scale") {
    const replicas = related.findLast((other) => other.kind === "scale")?.replicas;
    return operation.replicas !== (replicas ?? initialReplicas);
  }
  if (operation.kind !== "rollback") return true;
  return related.findLast(({ kind }) => kind !== "scale")?.kind === "update";
}

/** A shorter plan of the same seed is the start of a longer one. */
export function planDrill(seed: number, count: number): Plan {
  const random = seededRandom(seed);
  const steps: Step[number][][] = [];
  const remaining: Operation[] = [];
  while (steps.flat().length < count) {
    const choices = remaining.filter((operation) => hasEffect(operation, steps.flat()));
    const operation = choices[randomBelow(random, choices.length)];
    if (operation === undefined) {
      remaining.push(...listOperations());
      continue;
    }
    remaining.splice(remaining.indexOf(operation), 1);
    const last = steps.at(-1);
    if (last?.every((other) => mayOverlap(other, operation)) && random.next() < overlapChance)
      last.push({ ...operation, delayMs: randomBelow(random, maxDelayMs) });
    else steps.push([operation]);
  }
  return {
    name: `SKEIN_SEEDS=${seed} SKEIN_OPERATIONS=${count}`,
    databaseKind: seed % 2 === 1 ? "Deployment" : "StatefulSet",
    fromGit: ([undefined, "helm", "compose"] as const)[seed % 3],
    steps,
  };
}

export function describeOperation(operation: Operation): string {
  switch (operation.kind) {
    case "update":
      return `update ${operation.format}/${operation.component} (${operation.mistake ?? "good"})`;
    case "rollback":
      return `roll back ${operation.format}`;
    case "down and up":
    case "namespace restore":
      return `${operation.kind} of ${operation.format}`;
    case "scale":
      return `scale ${operation.format}/web to ${operation.replicas}`;
    case "upgrade":
    case "key rotation":
    case "slow daemon restart":
      return operation.kind;
    default:
      return `${operation.kind} m${operation.node}`;
  }
}

export function describeStep(step: Step): string {
  return step
    .map(({ delayMs, ...operation }) => {
      const start = delayMs === undefined ? "" : `after ${delayMs} ms: `;
      return start + describeOperation(operation);
    })
    .join("; ");
}
