// When a volume group fails over by itself, and under which lease.

import type { NodeId } from "../../../lib/index.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { fenceNoticeMs, minFenceAfterMs } from "../../spec/fencing-lease.ts";
import { type ServiceSpec, stopTimeMs } from "../../spec/index.ts";
import type { ReplicationSpec } from "../../spec/storage/protection-spec.ts";
import type { ClusterState } from "../cluster-state.ts";
import { memberStatus, type Observations } from "../observations.ts";
import { isShuttingDown } from "../scheduling/shutdown.ts";
import { upgradeGraceMs } from "../task-lease.ts";
import { locationOn } from "./groups.ts";
import type { VolumeGroup } from "./volume-group.ts";

/** A daemon that has exited is usually being restarted, and its containers keep running. */
export const daemonRestartMs = 15_000;

/** How long a failover waits for a primary that was stopped on purpose. It covers a reboot. */
export const plannedStopMs = 300_000;

/** The time within which a node that is down should return by itself. 0 if it was seen to fail. */
export function expectedReturnMs(
  { state, observations }: { readonly state: ClusterState; readonly observations: Observations },
  node: NodeId,
): number {
  if (isShuttingDown(state.nodes.get(node))) return plannedStopMs;
  // Its daemon got a stop signal, which may be all the notice that a shutdown gives.
  if (memberStatus(observations, node) === "left") return plannedStopMs;
  const report = observations.reports.get(node);
  // No running daemon has seen it: all nodes were down, so none could record a shutdown.
  if (report === undefined) return plannedStopMs;
  return report.isUpgrading ? upgradeGraceMs : 0;
}

/**
 * For how long the tasks of a primary whose daemon was stopped may still run. 0 if its lease is not
 * extended. This is an estimate from gossip, for messages: fencing does not depend on it.
 */
export function remainingExtensionMs(
  observations: Observations,
  { primary, leaseExtension }: VolumeGroup,
  nowMs: number,
): number {
  const member = observations.members.get(primary);
  if (leaseExtension === undefined || member === undefined || member.status === "alive") return 0;
  return Math.max(0, member.sinceMs + leaseExtension.durationMs - nowMs);
}

/** With fewer voters, a lease would stop the tasks whenever one other node is down. */
export const minFencedVoters = 3;

/** The lease that lets all these services stop in time. Undefined if failover is manual. */
export function groupLeaseMs(
  { copies }: ReplicationSpec,
  services: readonly ServiceSpec[],
  voters: number,
): number | undefined {
  if (copies.failover === "manual" || copies.count < 2 || voters < minFencedVoters)
    return undefined;
  const aftersMs = services.flatMap(({ template, failover }) => [
    minFenceAfterMs + stopTimeMs(template),
    failover?.afterMs ?? 0,
  ]);
  return Math.max(minFenceAfterMs, ...aftersMs) - fenceNoticeMs;
}

/** Whether the primary was removed, or has reported that its pool is gone. */
export function isPrimaryLost(state: ClusterState, { volumes, primary }: VolumeGroup): boolean {
  return volumes.some((name) => locationOn(state, name, primary)?.lost !== undefined);
}

/** Says how much a failover can lose, and what it costs `users` if it is automatic. */
export function describeFailover(policy: ReplicationSpec, voters: number, users: string): string {
  const { intervalMs, maxLossMs, failover } = policy.copies;
  const loss = `A failover loses the last writes: normally up to ${formatSeconds(intervalMs)} plus one transfer, at worst ${formatSeconds(maxLossMs)} plus what a primary still accepts while it is partitioned or its daemon is down.`;
  return groupLeaseMs(policy, [], voters) === undefined
    ? `${loss} It is manual${failover === "auto" ? " until the cluster has three voters" : ""}.`
    : `${loss} It is automatic, so ${users} will stop while there is no quorum.`;
}
