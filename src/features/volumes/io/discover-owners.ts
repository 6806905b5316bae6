import type { Abortable } from "../../../lib/index.ts";
import { volumeOwnership } from "../../../model/state/admission/owners.ts";
import type { Ownership } from "../../../model/state/admission/resource.ts";
import { listClusterVolumes, type VolumeContext } from "./find-volumes.ts";

const ownerLabels = ["skein.namespace", "com.docker.compose.project", "com.docker.stack.namespace"];

/** The owners of volumes according to the labels that Skein, Compose or Swarm created them with. */
export async function discoverOwners(
  context: VolumeContext,
  options: Abortable,
): Promise<readonly Ownership[]> {
  const { volumes } = await listClusterVolumes(context, {}, options);
  return volumes.flatMap(({ name, kind, labels }): Ownership | [] => {
    if (kind === "directory") return { kind: "volume", name, namespace: null };
    const namespace = ownerLabels.map((label) => labels[label]).find(Boolean);
    return namespace === undefined ? [] : volumeOwnership(name, namespace);
  });
}
