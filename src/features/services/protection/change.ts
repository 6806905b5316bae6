// A proposed change, and the protected volumes that it involves.

import type { NodeId, ServiceKey } from "../../../lib/index.ts";
import { allowsNode } from "../../../model/state/claims/claim-problems.ts";
import {
  allStorageMounts,
  type ClusterState,
  findLocation,
  findUnmetConstraint,
  type Observations,
  type StorageMount,
} from "../../../model/state/index.ts";
import {
  type DesiredGroup,
  desiredGroups,
  protectionOf,
} from "../../../model/state/replication/desired-groups.ts";

export type ProposedChange = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly observations: Observations;
  /** The services that were submitted, changed or not. */
  readonly services: ReadonlySet<ServiceKey>;
};

export function involvedGroups({ after, services }: ProposedChange): readonly DesiredGroup[] {
  return desiredGroups(after).filter(({ mounts }) =>
    mounts.some(({ service }) => services.has(service)),
  );
}

export function mountsWithBackup(state: ClusterState, services: ReadonlySet<ServiceKey>) {
  return allStorageMounts(state).flatMap((mount) => {
    const spec = services.has(mount.service) ? state.services.get(mount.service)?.spec : undefined;
    const backup = spec && protectionOf(spec, mount).backup;
    return backup ? { ...mount, backup } : [];
  });
}

/** The node to which recorded data binds the users of these mounts. */
export function findDataNode(
  state: ClusterState,
  mounts: readonly StorageMount[],
): NodeId | undefined {
  return mounts.map((mount) => findLocation(state, mount)).find((each) => each && !each.lost)
    ?.nodeId;
}

/** The nodes that may run all users of these mounts, whether or not they are up. */
export function eligibleNodes(
  { after, observations }: ProposedChange,
  mounts: readonly StorageMount[],
): readonly NodeId[] {
  return [...after.nodes.values()].flatMap((node) => {
    const known = { node, report: observations.reports.get(node.id) };
    const suitsAll = mounts.every(({ service, binding }) => {
      const spec = after.services.get(service)?.spec;
      return (
        spec && !findUnmetConstraint(spec, known) && (!binding || allowsNode(binding.volume, known))
      );
    });
    return suitsAll && node.eligibility === "active" && !node.isCordoned ? node.id : [];
  });
}
