// Makes a task wait for its claims, and keeps it on the nodes that their volumes allow.

import {
  type ClaimMount,
  claimMounts,
  tasksWithClaim,
} from "../../model/state/claims/claim-mounts.ts";
import {
  allowsNode,
  describeAffinity,
  findBindingProblem,
} from "../../model/state/claims/claim-problems.ts";
import { builtInClass, isProvisional } from "../../model/state/claims/claims.ts";
import { fullTaskName, serviceKeyOf, type Task } from "../../model/state/index.ts";
import { isVacating } from "../../model/state/scheduling/shutdown.ts";
import { isUpToDate, type SchedulerView } from "../scheduler-view.ts";
import type { NodeUsages } from "./node-usage.ts";
import type { PlacementRequest } from "./placement-request.ts";
import type { StorageConstraint } from "./storage-search.ts";

/**
 * The first use makes a binding final. It is delayed by this long after the claim was created,
 * because a volume or class for the claim may come later in the same set of manifests.
 */
const settleMs = { knownClass: 2_000, unknownClass: 15_000 };

export function claimConstraints(
  view: SchedulerView,
  mounts: readonly ClaimMount[],
): StorageConstraint[] {
  return mounts.flatMap((mount): StorageConstraint | [] => {
    const { name, claim, volume } = mount;
    const why =
      claim?.deletedAtMs === undefined
        ? findBindingProblem(view.state, mount)
        : `the claim ${name} is being deleted`;
    if (why !== undefined) return { nodes: [], why, wait: "awaiting_claim" };
    if (volume === undefined) return [];
    const { provisioner, className, nodes } = volume.record;
    const isUnknown = provisioner === "built-in" && className !== builtInClass;
    const delayMs = isUnknown ? settleMs.unknownClass : settleMs.knownClass;
    // A creation time far in the future is from a wrong clock.
    if (isProvisional(view.state, volume) && Math.abs(view.now - volume.createdAtMs) < delayMs) {
      const why = `the claim ${name} is new, and a volume or class for it may still arrive`;
      return { nodes: [], why, wait: "locating_storage", untilMs: volume.createdAtMs + delayMs };
    }
    if (nodes === undefined) return [];
    const allowed = view.nodesInOrder.filter((node) => allowsNode(volume, node));
    return { nodes: allowed.map(({ node }) => node.id), why: describeAffinity(volume) };
  });
}

/** `ReadWriteOncePod`. A task on an unreachable node counts, since it may still run. */
export function awaitSoleUse(
  view: SchedulerView,
  usages: NodeUsages,
  { service, template, slot, only }: PlacementRequest,
): StorageConstraint[] {
  // A task on a draining node is stopped first, but only once its successor has found a node.
  const isMoving = (task: Task) =>
    task.service === serviceKeyOf(service.spec) &&
    task.slot === slot &&
    only === undefined &&
    task.desired === "running" &&
    isUpToDate(service, task.revision) &&
    !view.isLost(task) &&
    isVacating(view.node(task.nodeId)?.node);
  return claimMounts(view.state, service.spec, template, slot).flatMap(
    ({ claim, volume }): StorageConstraint | [] => {
      if (!volume || !claim?.record.accessModes.includes("ReadWriteOncePod")) return [];
      const removed = usages.writersOf(volume.record.mount.source).filter(({ held }) => held);
      const user =
        usages.plannedUserOf(claim) ??
        [...tasksWithClaim(view.state, claim), ...removed].find(
          (task) => !task.result && !view.hasEnded(task) && !isMoving(task),
        );
      if (user === undefined) return [];
      const why = `the claim ${claim.name} is ReadWriteOncePod, and ${fullTaskName(view.state, user)} uses it`;
      return {
        nodes: [],
        why,
        wait: user.desired === "stopped" && !view.isLost(user) ? "awaiting_stop" : "awaiting_claim",
      };
    },
  );
}
