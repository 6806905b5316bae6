// Lists, takes and removes a volume's snapshots, on whichever nodes have them.

import { ApiError } from "../../../api/contract/index.ts";
import type { SnapshotView } from "../../../api/contract/storage/replication.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { findPrimaryFault, listCopyNodes } from "../../../api/views/protected-volumes.ts";
import { formatIsoTime } from "../../../lib/format-time.ts";
import type { Abortable, NodeId } from "../../../lib/index.ts";
import { type ClusterState, memberStatus, nodeName } from "../../../model/state/index.ts";
import {
  compareSnapshots,
  isAncestor,
  snapshotName,
} from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import { describeRpcFailure, fanOut, NetworkError } from "../../../transport/index.ts";
import type { Snapshot } from "../pool.ts";
import { findGroup } from "./find-group.ts";
import type { RequestDeps } from "./request-deps.ts";

/** `nodes` begins with the primary, if that has it. */
type LocatedSnapshot = Snapshot & { readonly nodes: readonly NodeId[] };

/** Asks the group's nodes, since gossip has only their newest snapshot. Oldest first. */
export async function collectSnapshots(
  deps: RequestDeps,
  group: VolumeGroup,
  { signal }: Abortable,
) {
  const { state, observations } = deps.facts();
  const { results, failures } = await fanOut(
    listCopyNodes({ state, observations }, group).filter((node) => state.nodes.has(node)),
    async (node, options) => {
      if (memberStatus(observations, node) !== "alive")
        throw new NetworkError("unreachable", "It is down.");
      return await deps.snapshots.list(node, { group: group.id }, options);
    },
    { clock: deps.clock, signal },
  );
  const found = new Map<string, LocatedSnapshot>();
  for (const [node, snapshots] of results) {
    for (const snapshot of snapshots) {
      const { nodes = [], hold = snapshot.hold } = found.get(snapshot.uuid) ?? {};
      found.set(snapshot.uuid, { ...snapshot, hold, nodes: [...nodes, node] });
    }
  }
  const unanswered = [...failures].map(([id, error]) => {
    const node = nodeName(state, id);
    return { node, message: describeRpcFailure(error, node) };
  });
  return { snapshots: [...found.values()].sort(compareSnapshots), unanswered };
}

export async function findSnapshot(
  deps: RequestDeps,
  group: VolumeGroup,
  { volume, snapshot: id }: { readonly volume: string; readonly snapshot: string },
  options: Abortable,
): Promise<LocatedSnapshot> {
  const { snapshots } = await collectSnapshots(deps, group, options);
  // A pool that was rolled back uses ids again.
  const named = snapshots.filter((each) => snapshotName(each) === id);
  const snapshot = named.find(({ hold }) => hold !== undefined) ?? named[0];
  if (snapshot !== undefined) return snapshot;
  throw new ApiError(
    "not_found",
    `No reachable node has the snapshot ${id} of ${volume}. See: skein volume snapshots ${volume}`,
  );
}

export async function listSnapshots(deps: RequestDeps, request: RouteRequest<"listSnapshots">) {
  const { state } = deps.facts();
  const group = findGroup(state, request.params.volume);
  const { snapshots, unanswered } = await collectSnapshots(deps, group, request);
  return { snapshots: snapshots.map((each) => snapshotView(state, group, each)), unanswered };
}

export async function takeSnapshot(
  deps: RequestDeps,
  { params: { volume }, signal }: RouteRequest<"takeSnapshot">,
): Promise<SnapshotView> {
  const facts = deps.facts();
  const group = findGroup(facts.state, volume);
  const fault = findPrimaryFault(facts, group);
  if (fault !== undefined)
    throw new ApiError("conflict", `Cannot snapshot ${volume}: ${fault}. See: skein status`);
  const snapshot = await deps.snapshots
    .take(group.primary, { group: group.id }, { signal })
    .catch(rethrowFrom(facts.state, group.primary));
  return snapshotView(facts.state, group, { ...snapshot, nodes: [group.primary] });
}

export async function removeSnapshot(
  deps: RequestDeps,
  { params, signal }: RouteRequest<"removeSnapshot">,
) {
  const { state } = deps.facts();
  const group = findGroup(state, params.volume);
  const { hold, nodes } = await findSnapshot(deps, group, params, { signal });
  if (hold === undefined) {
    throw new ApiError(
      "conflict",
      `The snapshot ${params.snapshot} is automatic, and expires by itself. To keep fewer, change x-snapshots.`,
    );
  }
  // The primary comes first, or it would send the snapshot again.
  for (const node of nodes) {
    await deps.snapshots
      .remove(node, { group: group.id, name: params.snapshot }, { signal })
      .catch(rethrowFrom(state, node));
  }
  return {};
}

function snapshotView(state: ClusterState, group: VolumeGroup, snapshot: LocatedSnapshot) {
  return {
    id: snapshotName(snapshot),
    at: formatIsoTime(snapshot.atMs),
    kind: snapshot.hold ?? "automatic",
    isAbandoned: !isAncestor(group, snapshot),
    nodes: snapshot.nodes.map((node) => nodeName(state, node)),
  };
}

function rethrowFrom(state: ClusterState, node: NodeId) {
  return (error: unknown): never => {
    const isUnanswered = error instanceof NetworkError && error.code !== "refused";
    const message = describeRpcFailure(error, nodeName(state, node));
    throw new ApiError(isUnanswered ? "unreachable" : "conflict", message);
  };
}
