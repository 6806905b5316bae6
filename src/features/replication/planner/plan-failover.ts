// Begins automatic failovers, and takes every failover through fencing and the choice of a standby.

import { memberStatus } from "../../../model/state/index.ts";
import { mayExceedMaxLoss } from "../../../model/state/replication/extension-loss.ts";
import { isPrimaryLost } from "../../../model/state/replication/failover-rules.ts";
import type { GroupChange } from "../../../model/state/replication/group-commands.ts";
import { compareSnapshots } from "../../../model/state/replication/groups.ts";
import type {
  GroupOperation,
  OperationRequest,
  VolumeGroup,
} from "../../../model/state/replication/volume-group.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import { leaseExtensionMs } from "../../../model/state/task-lease.ts";
import { failoverCandidates, failoverProblem } from "../../../scheduler/index.ts";
import { isDown, isOverdue, mayRetry } from "./conditions.ts";
import type { PlanInput } from "./plan-input.ts";

/** How long an offer waits for better ones. */
const offerWaitMs = 5_000;
/** How long the failover waits for any offer. */
const offerTimeoutMs = 60_000;

type Failover = GroupOperation & {
  readonly request: Extract<OperationRequest, { kind: "failover" }>;
};

export function planFailover(input: PlanInput, group: VolumeGroup): GroupChange | undefined {
  const { operation } = group;
  // Asked in every plan, so that the extension runs out while the failover waits for the primary.
  const isExtended = isLeaseExtended(input, group);
  if (operation?.request.kind !== "failover" || operation.phase === "promoting")
    return planBegin(input, group);
  const failover = { ...operation, request: operation.request };
  if (operation.isAutomatic && hasReturned(input, group))
    return { kind: "abort", operation: operation.id, error: "The primary came back in time." };
  // The extension may have been committed while this failover was being proposed.
  if (operation.isAutomatic && mayExceedMaxLoss(input, group))
    return { kind: "abort", operation: operation.id, error: "It could lose more than max_loss." };
  if (operation.phase === "choosing") return choose(input, group, failover);
  if (!isFenced(input, group, failover, isExtended)) return undefined;
  return { kind: "fenced", operation: operation.id };
}

/** Whether the primary may still run its tasks under an extension that it got before it stopped. */
function isLeaseExtended({ hasLasted }: PlanInput, { id, fence, leaseExtension }: VolumeGroup) {
  if (fence === undefined || leaseExtension === undefined) return false;
  const condition = `${id} has the lease extension ${leaseExtension.id}`;
  return !hasLasted(condition, leaseExtension.durationMs + fence.leaseMs);
}

function planBegin(input: PlanInput, group: VolumeGroup): GroupChange | undefined {
  const { isActive, operation, primary } = group;
  const cannotActivate = !isActive && operation === undefined;
  // An epoch that is not active has no writes to wait for.
  const hasFailed = isActive ? isOverdue(input, primary) : isDown(input, primary);
  if (!hasFailed && !isPrimaryLost(input.state, group) && !cannotActivate) return undefined;
  // Before an epoch is active, the standbys in sync have all its data, so the policy plays no part.
  if (isActive && failoverProblem(input, group) !== undefined) return undefined;
  const candidates = isActive
    ? failoverCandidates(input, group)
    : group.inSync.filter(
        (node) =>
          memberStatus(input.observations, node) === "alive" &&
          !isShuttingDown(input.state.nodes.get(node)),
      );
  if (candidates.length === 0 || !mayRetry(input, group, "failover")) return undefined;
  return { kind: "begin", request: { kind: "failover", candidates }, isAutomatic: true };
}

function hasReturned({ state, observations }: PlanInput, group: VolumeGroup): boolean {
  const isAlive = memberStatus(observations, group.primary) === "alive";
  return isAlive && group.isActive && !isPrimaryLost(state, group);
}

/**
 * Whether the primary counts as fenced without acknowledging it: it was declared off, its lease
 * expired, or it was removed and had no lease.
 */
function isFenced(
  input: PlanInput,
  { primary, fence }: VolumeGroup,
  { id, request }: Failover,
  isExtended: boolean,
) {
  const { state, observations, hasLasted } = input;
  const isMember = state.nodes.has(primary);
  const isAlive = isMember && memberStatus(observations, primary) === "alive";
  if (request.isPrimaryOff && !isAlive) return true;
  // Removing a node asserts that it is off. A lease is awaited all the same, if there is one.
  if (!fence?.isConfirmed) return !isMember;
  // The watchdog needs the engine to end the containers.
  if (isAlive && observations.reports.get(primary)?.isEngineSilent) return false;
  const waitMs = fence.leaseMs + leaseExtensionMs(state, primary);
  const hasExpired = hasLasted(`operation ${id} is fencing`, waitMs);
  return hasExpired && !isExtended;
}

function choose(
  { state, hasLasted }: PlanInput,
  { inSync }: VolumeGroup,
  { id, request, offers = [] }: Failover,
): GroupChange | undefined {
  // The operation still lists a candidate that was removed, and its offer.
  const candidates = request.candidates.filter((node) => state.nodes.has(node));
  const answers = offers.filter(({ node }) => candidates.includes(node));
  const [best] = answers
    .flatMap(({ node, snapshot }) => (snapshot === undefined ? [] : { node, snapshot }))
    .filter(({ node }) => request.acceptsLoss || inSync.includes(node))
    .sort((a, b) => compareSnapshots(b.snapshot, a.snapshot));
  const waitMs = best === undefined ? offerTimeoutMs : offerWaitMs;
  const isComplete = answers.length === candidates.length;
  if (!isComplete && !hasLasted(`operation ${id} is choosing`, waitMs)) return undefined;
  if (best !== undefined) return { kind: "promote", operation: id, ...best };
  return { kind: "abort", operation: id, error: "No standby offered a usable copy." };
}
