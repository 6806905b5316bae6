// Looks up volumes across the cluster, and resolves which node a volume command refers to.

import { ApiError, type VolumeList, type VolumeView } from "../../../api/contract/index.ts";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import {
  type ClusterNode,
  compareText,
  describeLoss,
  locationsOfVolume,
  perNodeSlot,
  recordNameOf,
} from "../../../model/state/index.ts";
import { fanOut } from "../../../transport/index.ts";
import { isLeftoverCopy } from "../deletion.ts";
import { lostVolumeViews } from "../volume-views.ts";
import type { VolumeDeps } from "./volume-deps.ts";
import type { VolumeLocks } from "./volume-locks.ts";
import type { VolumePeers } from "./volume-peers.ts";

/** The dependencies of the volume commands. */
export type VolumeContext = VolumeDeps & {
  readonly peers: VolumePeers;
  readonly locks: VolumeLocks;
};

type Query = Parameters<VolumePeers["list"]>[1];

const listTimeoutMs = 20_000;

export async function listNodeVolumes(
  { peers }: VolumeContext,
  node: ClusterNode,
  query: Query,
  options: Abortable,
): Promise<VolumeView[]> {
  const timeout = timeoutSignal(listTimeoutMs);
  try {
    const signal = AbortSignal.any([options.signal, timeout]);
    return (await Array.fromAsync(peers.list(node.id, query, { signal }))).flat();
  } catch (error) {
    throw timeout.aborted
      ? new ApiError(
          "timed_out",
          `${node.name} did not respond in time. Try again, or see: skein status`,
        )
      : error;
  }
}

export async function listClusterVolumes(
  context: VolumeContext,
  query: Query,
  options: Abortable,
): Promise<VolumeList> {
  const { results, failures } = await fanOut(
    context.state.get().nodes.values(),
    (node, options) => listNodeVolumes(context, node, query, options),
    { clock: context.clock, signal: options.signal },
  );
  const unanswered = [...failures].map(([node, error]) => ({
    node: node.name,
    message: messageOf(error),
  }));
  const volumes = [...results.values()]
    .flat()
    .sort((a, b) => compareText(a.name, b.name) || compareText(a.node, b.node));
  const lost = lostVolumeViews(context.state.get(), volumes).filter(
    ({ name }) => name === (query.name ?? name),
  );
  const unreachable = (await recordedCopiesOn(context, [...failures.keys()])).filter(
    ({ name, status }) => name === (query.name ?? name) && status !== "lost",
  );
  return {
    volumes,
    unanswered,
    ...(lost.length > 0 && { lost }),
    ...(unreachable.length > 0 && { unreachable }),
  };
}

async function recordedCopiesOn(context: VolumeContext, nodes: readonly ClusterNode[]) {
  const state = context.state.get();
  if (state.volumeGroups === undefined) return [];
  const { pooledView, volumesPooledOn } = await import("../pool-views.ts");
  return nodes.flatMap(({ id }) =>
    volumesPooledOn(state, id).map((name) => pooledView(state, id, name)),
  );
}

/** Infers the node when the user names none. Returns undefined if no node has the volume. */
export async function inferVolumeNode(
  context: VolumeContext,
  name: string,
  flag: string,
  { isReplaced = false, ...options }: Abortable & { readonly isReplaced?: boolean },
): Promise<ClusterNode | undefined> {
  const state = context.state.get();
  // Records take precedence: while the recorded node is down, an old copy must not be mistaken for
  // the data.
  const locations = locationsOfVolume(state, name).filter(({ slot }) => slot !== perNodeSlot);
  let names = [...new Set(locations.flatMap(({ nodeId }) => state.nodes.get(nodeId)?.name ?? []))];
  const gone = locations.find(({ nodeId }) => !state.nodes.has(nodeId));
  // An import that is meant for the lost replica must not replace the data of another.
  if (isReplaced && gone !== undefined && names.length > 0) {
    throw new ApiError(
      "conflict",
      `The volume ${name} was lost with ${gone.nodeName}, and other replicas have theirs on ${names.join(", ")}. Select a node with ${flag}.`,
    );
  }
  if (names.length === 0) {
    const { volumes, unanswered } = await listClusterVolumes(context, { name }, options);
    const [[found], [unreachable]] = [volumes, unanswered];
    if (isReplaced && found !== undefined && unreachable !== undefined) {
      throw new ApiError(
        "conflict",
        `${found.node} has a volume ${name}, and ${unreachable.node} may have one too but is not responding. Select a node with ${flag}.`,
      );
    }
    // An original or an orphaned pool has a name of its own, so it cannot be mistaken.
    const outdated = volumes.find((view) => isLeftoverCopy(view) && !view.originalOf && !view.role);
    if (outdated !== undefined) {
      throw new ApiError(
        "conflict",
        `The copy of ${name} on ${outdated.node} is not the current data, but may be the last one. Select a node with ${flag}.`,
      );
    }
    const isShared = volumes.every(({ kind }) => kind === "server");
    names = (isShared ? volumes.slice(0, 1) : volumes).map(({ node }) => node);
  }
  if (names.length <= 1) return names[0] === undefined ? undefined : findNode(context, names[0]);
  throw new ApiError(
    "invalid",
    `Each of ${names.sort().join(", ")} has a volume ${name}. Select a node with ${flag}.`,
  );
}

/** Finds a readable copy of a volume, with its size. */
export async function findSourceVolume(
  context: VolumeContext,
  {
    name,
    on,
    flag,
  }: { readonly name: string; readonly on: string | undefined; readonly flag: string },
  options: Abortable,
): Promise<{ readonly node: ClusterNode; readonly view: VolumeView }> {
  const node =
    on === undefined ? await inferVolumeNode(context, name, flag, options) : findNode(context, on);
  const [view] =
    node === undefined
      ? []
      : await listNodeVolumes(context, node, { name, withSize: true }, options);
  const state = context.state.get();
  const lost = locationsOfVolume(state, name).find(
    (each) => each.lost && each.nodeId === (node?.id ?? each.nodeId),
  );
  const loss = view?.loss ?? (lost && describeLoss(state, recordNameOf(state, name), lost));
  if (loss !== undefined && view?.status !== "incomplete") {
    throw new ApiError(
      view ? "conflict" : "not_found",
      `Cannot read ${name}: ${loss}. See: skein volume locations`,
    );
  }
  if (node === undefined || view === undefined) throw volumeNotFoundError(name, node?.name);
  if (view.role === "standby") {
    throw new ApiError(
      "conflict",
      `The volume ${name} on ${node.name} is a standby. Omit ${flag} to read its primary, or fail it over first.`,
    );
  }
  if (view.status !== "incomplete") return { node, view };
  throw new ApiError(
    "conflict",
    `The volume ${name} on ${node.name} is an incomplete copy. Repeat the copy or import, or select another node with ${flag}.`,
  );
}

export function findNode({ state }: VolumeContext, text: string): ClusterNode {
  const node = state
    .get()
    .nodes.values()
    .find(({ id, name }) => name === text || id === text);
  if (node !== undefined) return node;
  throw new ApiError("not_found", `Node "${text}" not found. See: skein node ls`);
}

export function volumeNotFoundError(name: string, where = "any reachable node"): ApiError {
  return new ApiError("not_found", `Volume "${name}" not found on ${where}. See: skein volume ls`);
}

/** Skein cannot stop a container that it does not manage. */
export function refuseForeignUser({ name, node, containers }: VolumeView): void {
  const user = containers.find(({ isRunning }) => isRunning);
  if (user === undefined) return;
  throw new ApiError(
    "conflict",
    `The container ${user.name} on ${node} uses ${name} and is not managed by Skein. Stop it first.`,
  );
}

/** A copy under a name in use would supersede that volume, on whichever node it is. */
export async function refuseExistingVolume(
  context: VolumeContext,
  name: string,
  { signal }: Abortable,
): Promise<void> {
  const { volumes } = await listClusterVolumes(context, { name }, { signal });
  const isRecorded = locationsOfVolume(context.state.get(), name).length > 0;
  if (isRecorded || volumes.some(({ status }) => status !== "incomplete"))
    throw new ApiError("conflict", `The volume ${name} already exists. Give --as a new name.`);
}
