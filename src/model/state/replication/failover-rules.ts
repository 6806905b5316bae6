// When a volume group fails over by itself, and under which lease.

import { formatSeconds } from "../../../lib/units.ts";
import { fenceNoticeMs, minFenceAfterMs } from "../../spec/fencing-lease.ts";
import { type ServiceSpec, stopTimeMs } from "../../spec/index.ts";
import type { ReplicationSpec } from "../../spec/storage/protection-spec.ts";
import type { ClusterState } from "../cluster-state.ts";
import { locationOn } from "./groups.ts";
import type { VolumeGroup } from "./volume-group.ts";

/** A daemon that has exited is usually being restarted, and its containers keep running. */
export const daemonRestartMs = 15_000;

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
  const loss = `A failover loses the last writes: normally up to ${formatSeconds(intervalMs)} plus one transfer, at worst ${formatSeconds(maxLossMs)} plus what a partitioned primary still accepts.`;
  return groupLeaseMs(policy, [], voters) === undefined
    ? `${loss} It is manual${failover === "auto" ? " until the cluster has three voters" : ""}.`
    : `${loss} It is automatic, so ${users} will stop while there is no quorum.`;
}
