// Refuses a command that adds to a full namespace or cluster. It runs in `apply`, so concurrent
// requests cannot pass a limit together.

import { formatBytes } from "../../../lib/units.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import type { CommandOf } from "../apply-result.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import type { Command, Outcome } from "../fsm/command.ts";
import { partitionObjects } from "../objects/stored-object.ts";
import { sameValue } from "../same-value.ts";
import { findStoredValue } from "../secrets/stored-values.ts";
import { defaultLimits, type Limits, limitsOf } from "./limits.ts";
import { measureCluster, measureNamespace, namespaceOfValue } from "./state-size.ts";

/** No other command is ever refused: they delete, scale, roll back or heal. */
type Write = CommandOf<"put_services" | "put_object" | "put_value">;
type SizeLimits = Pick<Limits, "namespaceBytes" | "clusterBytes">;

const maxSmallEditBytes = 16 * 1_024;
const reserveFactor = 1.5;

const pendingHelmRollbacks = partitionObjects(({ namespace, labels }) =>
  labels["owner"] === "helm" && labels["status"] === "pending-rollback" ? [namespace] : [],
);

export function checkStateSize(
  before: ClusterState,
  after: ClusterState,
  command: Command,
): Outcome | undefined {
  if (!isWrite(command)) return undefined;
  const previousBytes = measureCluster(before);
  const growth = measureCluster(after) - previousBytes;
  const limits = isMaintenance(before, command, growth) ? withReserve(before) : limitsOf(before);
  for (const namespace of listWrittenNamespaces(before, command)) {
    const bytes = measureNamespace(after, namespace);
    if (bytes <= limits.namespaceBytes || bytes <= measureNamespace(before, namespace)) continue;
    const message = `Namespace ${namespace} ${describeExcess(bytes, limitsOf(before).namespaceBytes)}`;
    return { kind: "rejected", code: "quota_exceeded", reason: "namespace_full", message };
  }
  if (growth <= 0 || measureCluster(after) <= limits.clusterBytes) return undefined;
  const message = `The cluster ${describeExcess(measureCluster(after), limitsOf(before).clusterBytes)}`;
  return { kind: "rejected", code: "quota_exceeded", reason: "cluster_full", message };
}

/** Whether `apply` must stop creating objects of its own, such as the claims of a StatefulSet. */
export function isReserveUsedUp(state: ClusterState, namespace: string): boolean {
  const { namespaceBytes, clusterBytes } = withReserve(state);
  return (
    measureNamespace(state, namespace) > namespaceBytes || measureCluster(state) > clusterBytes
  );
}

function describeExcess(bytes: number, limit: number): string {
  return `would hold ${formatBytes(bytes)} of replicated state, more than its limit of ${formatBytes(limit)}. Delete unused services, objects or secrets, or ask an admin to raise the limit. See: skein ns limits`;
}

function isWrite(command: Command): command is Write {
  return ["put_services", "put_object", "put_value"].includes(command.kind);
}

/** Small edits could be repeated without end, so they have a bound too. A lower limit keeps it. */
function withReserve(state: ClusterState): SizeLimits {
  const extend = (name: keyof SizeLimits) =>
    reserveFactor * Math.max(limitsOf(state)[name], defaultLimits[name]);
  return { namespaceBytes: extend("namespaceBytes"), clusterBytes: extend("clusterBytes") };
}

/**
 * kubectl, Helm and Git scale, roll back, renew leases and remove finalizers by ordinary writes,
 * which may add some bytes. Those may use the reserve.
 */
function isMaintenance(state: ClusterState, command: Write, growth: number): boolean {
  const isSmall = growth <= maxSmallEditBytes;
  if (command.kind === "put_value")
    return isSmall && findStoredValue(state, command.value) !== undefined;
  if (command.kind === "put_services") {
    const allExist = command.specs.every((spec) => state.services.has(serviceKeyOf(spec)));
    return allExist && (isSmall || command.specs.some((spec) => isRollback(state, spec)));
  }
  const { object, spec, basedOn } = command;
  // Helm records a new revision before it rolls back.
  if (object.kind === "Secret" && object.labels["owner"] === "helm") return true;
  // It then creates the objects that only the earlier revision has.
  if (pendingHelmRollbacks(state, object.namespace).size > 0) return true;
  return basedOn > 0 && (isSmall || (spec !== undefined && isRollback(state, spec)));
}

function isRollback({ services }: ClusterState, spec: ServiceSpec): boolean {
  const service = services.get(serviceKeyOf(spec));
  if (service === undefined || sameValue(service.spec.template, spec.template)) return false;
  return service.templates.values().some((template) => sameValue(template, spec.template));
}

function listWrittenNamespaces(state: ClusterState, command: Write): Iterable<string> {
  if (command.kind === "put_services")
    return new Set(command.specs.map(({ namespace }) => namespace));
  const namespace =
    command.kind === "put_object"
      ? command.object.namespace
      : namespaceOfValue(state, command.value);
  return namespace ? [namespace] : [];
}
