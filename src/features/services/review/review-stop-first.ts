// Says which running services a deploy stops before their successors start.

import { type NodeId, type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { diffMaps } from "../../../lib/persistent-map.ts";
import { explainDefaultStopFirst } from "../../../model/spec/default-update-order.ts";
import { isJobMode, isSwitchedOff } from "../../../model/spec/index.ts";
import {
  areRevisionsEquivalent,
  findUnmetConstraint,
  memberStatus,
  type Service,
  serviceKeyOf,
  statusOf,
  type Task,
  tasksOf,
  writesSyncedFiles,
} from "../../../model/state/index.ts";
import { hasRoomFor, mayStopForRoom } from "../../../model/state/scheduling/room.ts";
import { isInService } from "../../../model/state/scheduling/shutdown.ts";
import type { Finding } from "./finding.ts";
import { isVisible, listClientSpecs, type ProposedChange } from "./proposed-change.ts";

export function reviewStopFirst(change: ProposedChange): readonly Finding[] {
  const { before, after } = change;
  const namespaces = new Set(listClientSpecs(change).map(({ namespace }) => namespace));
  if (namespaces.size === 0) return [];
  // A new version of a secret also revises services that the deploy does not name.
  const revised = new Set<ServiceKey>();
  for (const service of diffMaps(before.services, after.services)) {
    if (service.after && service.before?.revision !== service.after.revision)
      revised.add(service.key);
  }
  if (revised.size === 0) return [];

  const reasons: string[] = [];
  for (const service of after.services.values()) {
    const reason = isVisible(change, service.spec) && explainStopFirst(change, service, revised);
    if (!reason) continue;
    const { namespace, name } = service.spec;
    const isOwn = namespaces.size === 1 && namespaces.has(namespace);
    reasons.push(`${isOwn ? name : serviceKey(namespace, name)} (${reason})`);
  }
  if (reasons.length === 0) return [];
  const message = `the old tasks of these services stop before the new ones start: ${reasons.sort().join(", ")}`;
  return [{ kind: "stop_first", message }];
}

/** A clause about the service, unless it keeps its tasks or they overlap with their successors. */
function explainStopFirst(
  change: ProposedChange,
  service: Service,
  revised: ReadonlySet<ServiceKey>,
): string | undefined {
  const { spec } = service;
  const key = serviceKeyOf(spec);
  const updated = spec.dependsOn?.find(
    (each) => each.restart && revised.has(serviceKey(spec.namespace, each.service)),
  );
  if (!revised.has(key) && updated === undefined) return undefined;
  if (isJobMode(spec.mode) || isSwitchedOff(spec) || spec.isStopped || spec.update.pods)
    return undefined;
  const running = tasksOf(change.before, key).filter(
    (task) =>
      task.desired === "running" && statusOf(change.observations, task)?.phase === "running",
  );
  const outdated = running.filter(
    ({ revision }) => !areRevisionsEquivalent(service, revision, service.revision),
  );
  if (outdated.length > 0) return explainUpdateOrder(change, service, outdated);
  return updated && running.length > 0 ? `restarts with ${updated.service}` : undefined;
}

function explainUpdateOrder(
  change: ProposedChange,
  service: Service,
  outdated: readonly Task[],
): string | undefined {
  const { before, observations } = change;
  const { update, template, failover } = service.spec;
  if (update.strategy?.kind === "blue-green") return undefined;
  if (update.order === "stop-first")
    return explainDefaultStopFirst(template, failover) ?? "has `order: stop-first`";
  if (outdated.some((task) => statusOf(observations, task)?.holdsVolumes))
    return "has anonymous volumes";
  if (outdated.some((task) => writesSyncedFiles(before, task))) return "can write to synced files";
  return lacksRoom(change, service, outdated) ? "no room for an additional task" : undefined;
}

/** An estimate from CPU and memory. The scheduler decides, and records it in the task's stop reason. */
function lacksRoom(
  { after, observations }: ProposedChange,
  service: Service,
  outdated: readonly Task[],
): boolean {
  if (!mayStopForRoom(after, service)) return false;
  const { spec } = service;
  const roomy = new Set<NodeId>();
  for (const node of after.nodes.values()) {
    const report = observations.reports.get(node.id);
    if (report === undefined || memberStatus(observations, node.id) !== "alive") continue;
    const isOpen = isInService(node) && (!node.isCordoned || spec.mode.kind === "global");
    if (!isOpen || findUnmetConstraint(spec, { node, report }) !== undefined) continue;
    if (hasRoomFor(after, spec.template, report)) roomy.add(node.id);
  }
  if (spec.mode.kind === "global") return outdated.some(({ nodeId }) => !roomy.has(nodeId));
  return roomy.size === 0;
}
