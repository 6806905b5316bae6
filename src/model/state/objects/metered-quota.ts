// Enforces what quota records add to the native quota: objects, limits and named resources.

import { diffMaps } from "../../../lib/persistent-map.ts";
import { containersOf, peakAmounts } from "../../spec/pod.ts";
import { declaredAmount, takesAllGpus } from "../../spec/pods/named-resources.ts";
import type { TaskTemplate } from "../../spec/service-spec.ts";
import { classOfClaim } from "../claims/claims.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Command } from "../fsm/command.ts";
import { isExemptWithoutTasks, maxTaskCount } from "../quota.ts";
import { sameValue } from "../same-value.ts";
import type { QuotaMeter } from "./records.ts";
import { describeObject, objectsInNamespace, recordsOf } from "./stored-object.ts";

/** The commands by which users add to a namespace. Those of the scheduler are never rejected. */
const meteredCommands: readonly Command["kind"][] = [
  "put_object",
  "put_services",
  "scale_service",
  "roll_back_service",
];

export function measureUsage(state: ClusterState, namespace: string, meter: QuotaMeter): number {
  const countPorts = (field: "nodePort" | "publication", maxPerFrontend = Infinity) =>
    sum(recordsOf(state, "frontend", namespace), ({ record }) =>
      Math.min(record.ports.filter((port) => port[field]).length, maxPerFrontend),
    );
  const sumTasks = (amountOf: (template: TaskTemplate) => number) =>
    sum(state.services, ({ spec }) =>
      spec.namespace === namespace
        ? maxTaskCount(spec, state.nodes.size) * amountOf(spec.template)
        : 0,
    );
  switch (meter.kind) {
    case "objects":
      return sum(objectsInNamespace(state, namespace), ({ kind }) => Number(kind === meter.of));
    case "limits":
      return sumTasks((template) => peakAmounts(template, "limits")[meter.of] ?? 0);
    case "resource":
      return sumTasks((template) => declaredAmount(template, meter));
    case "storage-class":
      return sum(recordsOf(state, "claim", namespace), (claim) => {
        if (classOfClaim(state, claim) !== meter.name) return 0;
        return meter.of === "bytes" ? claim.record.bytes : 1;
      });
    case "claimed-bytes":
      return sum(recordsOf(state, "claim", namespace), ({ record }) => record.bytes);
    case "node-ports":
      return countPorts("nodePort");
    case "load-balancers":
      return countPorts("publication", 1);
  }
}

/** Adds exactly, because the order of the items differs between nodes. */
function sum<T>(items: ReadonlyMap<string, T>, amountOf: (item: T) => number): number {
  const toInteger = (item: T) =>
    BigInt(Math.ceil(Math.min(amountOf(item), Number.MAX_SAFE_INTEGER)));
  return Number(items.values().reduce((total, item) => total + toInteger(item), 0n));
}

/**
 * Returns an error message if a command has violated a quota. It judges the result, which includes
 * the claims that a workload creates. Usage above the quota may stay or shrink.
 */
export function checkMeteredQuotas(
  before: ClusterState,
  after: ClusterState,
  command: Command,
): string | undefined {
  if (!meteredCommands.includes(command.kind) || recordsOf(after, "quota").size === 0)
    return undefined;
  const namespaces = new Set(command.kind === "put_object" ? [command.object.namespace] : []);
  for (const change of diffMaps(before.services, after.services))
    if (change.after) namespaces.add(change.after.spec.namespace);
  return [...namespaces].flatMap((namespace) => [...findViolations(before, after, namespace)])[0];
}

function* findViolations(before: ClusterState, after: ClusterState, namespace: string) {
  const added = listAddedContainers(before, after, namespace);
  for (const quota of recordsOf(after, "quota", namespace).values())
    for (const { name, meter, max } of quota.record.metered ?? []) {
      const usage = measureUsage(after, namespace, meter);
      if (usage > max && usage > measureUsage(before, namespace, meter))
        yield `Quota exceeded: ${describeObject(quota)} allows ${name}. See: kubectl describe quota -n ${namespace}`;
      if (
        meter.kind === "resource" &&
        added.some((container) => takesAllGpus(container, meter.name))
      )
        yield `${describeObject(quota)} allows ${name}, so no container may ask for all GPUs. Set a count.`;
      if (meter.kind === "limits" && added.some(({ limits }) => !limits[meter.of]))
        yield `${describeObject(quota)} allows ${name}, so every container needs that limit. Set it in the container's resources.`;
    }
}

/** The containers of the services that are new, changed or scaled up. */
function listAddedContainers(
  before: ClusterState,
  after: ClusterState,
  namespace: string,
): readonly TaskTemplate[] {
  const nodes = after.nodes.size;
  return [...diffMaps(before.services, after.services)].flatMap((change) => {
    const old = change.before?.spec;
    const spec = change.after?.spec;
    if (spec?.namespace !== namespace || isExemptWithoutTasks(after, spec)) return [];
    if (
      old &&
      sameValue(old.template, spec.template) &&
      maxTaskCount(spec, nodes) <= maxTaskCount(old, nodes)
    )
      return [];
    return containersOf(spec.template).map(({ template }) => template);
  });
}
