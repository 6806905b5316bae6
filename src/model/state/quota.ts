// Sets and enforces namespace quotas.

import { pluralize, type ServiceKey } from "../../lib/index.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import { reservationOf, type TaskTemplate } from "../spec/index.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "./apply-result.ts";
import type { ClusterState, NamespaceQuota, Service } from "./cluster-state.ts";
import { sameValue } from "./same-value.ts";
import { maxReplicasOf } from "./scaling.ts";

/** The total that a namespace's services count against its quota. */
export type NamespaceUsage = Required<NamespaceQuota>;

/** Maximum number of namespaces with a quota. */
const maxQuotas = 10_000;

const amounts = ["services", "tasks", "cpuMillis", "memoryBytes"] as const;
type Amount = (typeof amounts)[number];

export function setQuota(
  state: ClusterState,
  { namespace, quota }: CommandOf<"set_quota">,
): ApplyResult {
  const quotas = new Map(state.quotas);
  quotas.delete(namespace);
  if (Object.keys(quota).length > 0) quotas.set(namespace, quota);
  if (quotas.size > maxQuotas) {
    return rejected(
      state,
      "invalid",
      `Cannot set the quota: at most ${maxQuotas} namespaces can have one. Remove another quota first.`,
    );
  }
  return accepted({ ...state, quotas });
}

/**
 * Sums each task's reservation, or its limit if it has none. A global service counts once per node.
 * Surge tasks during an update are not counted.
 */
export function computeNamespaceUsage(
  services: ReadonlyMap<ServiceKey, Service>,
  namespace: string,
  nodes: number,
): NamespaceUsage {
  const usage = { services: 0, tasks: 0, cpuMillis: 0, memoryBytes: 0 };
  for (const { spec } of services.values()) {
    if (spec.namespace !== namespace) continue;
    const tasks = maxTaskCount(spec, nodes);
    usage.services += 1;
    usage.tasks += tasks;
    usage.cpuMillis += tasks * (chargedAmount(spec.template, "cpuMillis") ?? 0);
    usage.memoryBytes += tasks * (chargedAmount(spec.template, "memoryBytes") ?? 0);
  }
  return usage;
}

/** Returns an error message if changing the services to `next` would violate a quota. */
export function checkQuotas(
  state: ClusterState,
  next: ReadonlyMap<ServiceKey, Service>,
): string | undefined {
  if (state.quotas.size === 0) return undefined;
  const changed = new Set<string>();
  for (const { after } of diffMaps(state.services, next)) {
    if (after !== undefined) changed.add(after.spec.namespace);
  }
  for (const namespace of changed) {
    const quota = state.quotas.get(namespace);
    if (quota === undefined) continue;
    const refusal =
      checkReservations(state, next, namespace) ?? checkLimits(state, next, namespace, quota);
    if (refusal !== undefined) return refusal;
  }
  return undefined;
}

/** Usage that already exceeds the quota may stay or shrink, but not grow. */
function checkLimits(
  { services, nodes }: ClusterState,
  next: ReadonlyMap<ServiceKey, Service>,
  namespace: string,
  quota: NamespaceQuota,
): string | undefined {
  const before = computeNamespaceUsage(services, namespace, nodes.size);
  const after = computeNamespaceUsage(next, namespace, nodes.size);
  for (const amount of amounts) {
    const limit = quota[amount];
    if (limit === undefined || after[amount] <= limit || after[amount] <= before[amount]) continue;
    const format = (count: number) => formatAmount(amount, count);
    return `Quota exceeded in namespace ${namespace}: the limit is ${format(limit)}, and usage would grow from ${format(before[amount])} to ${format(after[amount])}. See: skein ns ls`;
  }
  return undefined;
}

/** Under a CPU or memory quota, every new or changed service must declare its needs. */
function checkReservations(
  state: ClusterState,
  next: ReadonlyMap<ServiceKey, Service>,
  namespace: string,
): string | undefined {
  const { services, quotas } = state;
  const quota = quotas.get(namespace);
  for (const [key, service] of next) {
    const { spec } = service;
    if (spec.namespace !== namespace || services.get(key) === service) continue;
    if (isScaleDown(services.get(key), service, state.nodes.size)) continue;
    if (isExemptWithoutTasks(state, spec)) continue;
    for (const amount of ["cpuMillis", "memoryBytes"] as const) {
      if (quota?.[amount] === undefined || chargedAmount(spec.template, amount) !== undefined)
        continue;
      return `Namespace ${namespace} has a quota of ${formatAmount(amount, quota[amount])}, so ${key} must declare a reservation: add \`${reservationKey(spec, amount)}\`.`;
    }
  }
  return undefined;
}

/** A service without tasks uses nothing. It has to declare its needs when it is scaled up. */
export function isExemptWithoutTasks(state: ClusterState, spec: Service["spec"]): boolean {
  return maxTaskCount(spec, state.nodes.size) === 0;
}

function reservationKey({ owner }: Service["spec"], amount: Amount): string {
  const isCpu = amount === "cpuMillis";
  if (owner) return `resources.requests.${isCpu ? "cpu" : "memory"}`;
  return `deploy.resources.reservations.${isCpu ? "cpus" : "memory"}`;
}

function isScaleDown(before: Service | undefined, { spec }: Service, nodes: number): boolean {
  if (before === undefined || !sameValue(before.spec.template, spec.template)) return false;
  return maxTaskCount(spec, nodes) < maxTaskCount(before.spec, nodes);
}

function chargedAmount(
  template: TaskTemplate,
  amount: "cpuMillis" | "memoryBytes",
): number | undefined {
  return reservationOf(template)[amount] ?? template.limits[amount];
}

export function maxTaskCount(spec: Service["spec"], nodes: number): number {
  const { mode } = spec;
  switch (mode.kind) {
    case "replicated":
      return maxReplicasOf(spec);
    case "replicated-job":
      return mode.parallelism;
    default:
      return nodes;
  }
}

function formatAmount(amount: Amount, count: number): string {
  if (amount === "cpuMillis") return pluralize(count / 1_000, "CPU");
  if (amount === "memoryBytes") return `${Math.round(count / 2 ** 20)} MiB of memory`;
  return pluralize(count, amount === "tasks" ? "task" : "service");
}
