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
import { isLeftCopy } from "../deletion.ts";
import { lostVolumeViews } from "../volume-views.ts";
import type { VolumeLocks } from "./volume-locks.ts";
import type { VolumeParts } from "./volume-parts.ts";
import type { VolumePeers } from "./volume-peers.ts";

/** The dependencies of the volume commands. */
export type VolumeDesk = VolumeParts & { readonly peers: VolumePeers; readonly locks: VolumeLocks };

type Query = Parameters<VolumePeers["list"]>[1];

const answerTimeoutMs = 20_000;

export async function volumesOn(
  { peers }: VolumeDesk,
  node: ClusterNode,
  query: Query,
  wanted: Abortable,
): Promise<VolumeView[]> {
  const late = timeoutSignal(answerTimeoutMs);
  try {
    const signal = AbortSignal.any([wanted.signal, late]);
    return (await Array.fromAsync(peers.list(node.id, query, { signal }))).flat();
  } catch (error) {
    throw late.aborted ? new ApiError("timed_out", `${node.name} did not respond in time.`) : error;
  }
}

export async function gatherVolumes(
  desk: VolumeDesk,
  query: Query,
  wanted: Abortable,
): Promise<VolumeList> {
  const { results, failures } = await fanOut(
    desk.state.get().nodes.values(),
    (node, options) => volumesOn(desk, node, query, options),
    { clock: desk.clock, signal: wanted.signal },
  );
  const unanswered = [...failures].map(([node, error]) => ({
    node: node.name,
    message: messageOf(error),
  }));
  const volumes = [...results.values()]
    .flat()
    .sort((a, b) => compareText(a.name, b.name) || compareText(a.node, b.node));
  const lost = lostVolumeViews(desk.state.get(), volumes).filter(
    ({ name }) => name === (query.name ?? name),
  );
  return { volumes, unanswered, ...(lost.length > 0 && { lost }) };
}

/** Infers the node when the user names none. Returns undefined if no node has the volume. */
export async function nodeWith(
  desk: VolumeDesk,
  name: string,
  flag: string,
  { isReplaced = false, ...wanted }: Abortable & { readonly isReplaced?: boolean },
): Promise<ClusterNode | undefined> {
  const state = desk.state.get();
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
    const { volumes, unanswered } = await gatherVolumes(desk, { name }, wanted);
    const [[found], [silent]] = [volumes, unanswered];
    if (isReplaced && found !== undefined && silent !== undefined) {
      throw new ApiError(
        "conflict",
        `${found.node} has a volume ${name}, and ${silent.node} may have one too but is not responding. Select a node with ${flag}.`,
      );
    }
    const outdated = volumes.find(isLeftCopy);
    if (outdated !== undefined) {
      throw new ApiError(
        "conflict",
        `The copy of ${name} on ${outdated.node} is not the current data, but may be the last one. Select a node with ${flag}.`,
      );
    }
    const areOne = volumes.every(({ kind }) => kind === "server");
    names = (areOne ? volumes.slice(0, 1) : volumes).map(({ node }) => node);
  }
  if (names.length <= 1) return names[0] === undefined ? undefined : findNode(desk, names[0]);
  throw new ApiError(
    "invalid",
    `Each of ${names.sort().join(", ")} has a volume ${name}. Select a node with ${flag}.`,
  );
}

/** Finds a readable copy of a volume, with its size. */
export async function findSource(
  desk: VolumeDesk,
  {
    name,
    on,
    flag,
  }: { readonly name: string; readonly on: string | undefined; readonly flag: string },
  wanted: Abortable,
): Promise<{ readonly node: ClusterNode; readonly view: VolumeView }> {
  const node = on === undefined ? await nodeWith(desk, name, flag, wanted) : findNode(desk, on);
  const [view] =
    node === undefined ? [] : await volumesOn(desk, node, { name, withSize: true }, wanted);
  const state = desk.state.get();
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
  if (node === undefined || view === undefined) throw noVolume(name, node?.name);
  if (view.status !== "incomplete") return { node, view };
  throw new ApiError("conflict", `The volume ${name} on ${node.name} is an incomplete copy.`);
}

export function findNode({ state }: VolumeDesk, text: string): ClusterNode {
  const node = state
    .get()
    .nodes.values()
    .find(({ id, name }) => name === text || id === text);
  if (node !== undefined) return node;
  throw new ApiError("not_found", `Node "${text}" not found. See: skein node ls`);
}

export function noVolume(name: string, where = "any reachable node"): ApiError {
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
