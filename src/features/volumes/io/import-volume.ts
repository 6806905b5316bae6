// Replaces a volume's files under a lock, and records its location.

import { containerLabels } from "../../../agent/runtime/index.ts";
import { anonymousLabel } from "../../../agent/runtime/volume-store.ts";
import { ApiError } from "../../../api/contract/index.ts";
import type { Abortable } from "../../../lib/index.ts";
import {
  type ClusterNode,
  type ClusterState,
  definitionsOfVolume,
  nodeName,
  recordNameOf,
  storageOf,
} from "../../../model/state/index.ts";
import { groupOfVolume, locationOn } from "../../../model/state/replication/groups.ts";
import { explainUnusedImport, findReplacedNode } from "../import-effect.ts";
import { listNodeVolumes, refuseForeignUser, type VolumeContext } from "./find-volumes.ts";
import { activeTasks, nodesSharing } from "./volume-locks.ts";

type Target = {
  readonly volume: string;
  readonly node: ClusterNode;
  readonly replace: boolean;
  /** Follows "is being". */
  readonly purpose: string;
};

/** Checks that a volume may be filled on a node, and locks it. */
export async function lockForImport(
  context: VolumeContext,
  { volume, node, replace, purpose }: Target,
  options: Abortable & { readonly author?: string },
) {
  refuseOutsidePrimary(context.state.get(), volume, node);
  const where = { volumes: [volume], nodes: nodesSharing(context, volume, node.id) };
  const [existing] = await listNodeVolumes(context, node, { name: volume }, options);
  if (existing !== undefined) refuseForeignUser(existing);
  if (!replace && existing?.status === "used" && activeTasks(context, where).length > 0) {
    throw new ApiError(
      "conflict",
      `The volume ${volume} on ${node.name} is in use. To stop its tasks and replace its files, add --replace.`,
    );
  }
  const lock = await context.locks.acquire({ ...where, purpose }, options);
  const facts = () => ({ state: context.state.get(), observations: context.observations.get() });
  return {
    ...lock,
    /** Records the new data. Returns a warning if no service will use it. */
    async commit(): Promise<string | undefined> {
      refuseOutsidePrimary(context.state.get(), volume, node);
      await lock.releaseTo(node.id, findReplacedNode(facts(), volume, node.id));
      return explainUnusedImport(facts(), volume, node);
    },
  };
}

function refuseOutsidePrimary(state: ClusterState, volume: string, node: ClusterNode): void {
  const primary = groupOfVolume(state, volume)?.primary;
  if (!primary || primary === node.id || locationOn(state, volume, primary)?.lost) return;
  const name = nodeName(state, primary);
  throw new ApiError(
    "conflict",
    `The volume ${volume} can only be filled on its primary ${name}, not on ${node.name}. If ${name} is gone, first fail the volume over, or remove that node.`,
  );
}

/** Returns the driver and labels that the volume's services expect it to have. */
export function buildDefinition(state: ClusterState, name: string, owner?: string) {
  const { driver, volumeLabels } = definitionsOfVolume(state, name)[0] ?? {};
  const storage = recordNameOf(state, name);
  const { kind, namespace = owner } = storageOf(state).get(storage) ?? {};
  const labels = {
    ...volumeLabels,
    ...(namespace && { "skein.namespace": namespace }),
    ...(kind === "image" && { [anonymousLabel]: "", [containerLabels.service]: storage }),
  };
  return { name, driver: driver?.name, options: driver?.options, labels, isForeign: false };
}
