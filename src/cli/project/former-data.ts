// Finds the data that a project has under an earlier name.

import type { VolumeView } from "../../api/contract/index.ts";
import { isLocalMount, type Manifest, mountsOf, type ServiceSpec } from "../../model/spec/index.ts";
import { mayMatchVolume } from "../../model/state/index.ts";
import type { Session } from "../session/session.ts";

/** Names the volumes of the former namespace that the manifest would replace with empty ones. */
export async function listLeftBehind(
  { client, signal }: Session,
  manifest: Manifest,
  former: string,
): Promise<readonly string[]> {
  const { volumes, unreachable = [], unanswered } = await client.call("listVolumes", { signal });
  const names = [...volumes, ...unreachable]
    .filter((volume) => isLeftBehind(manifest, former, volume))
    .map(({ name }) => name);
  // A node that is down lists no volumes, so the deployed services have to tell.
  if (unanswered.length > 0) {
    const deployed = await client.call("listServices", { query: { namespace: former }, signal });
    const mounted = deployed.flatMap(({ spec }) => listWrittenVolumes(spec));
    names.push(...mounted.filter((name) => hasSuccessor(manifest, former, name)));
  }
  return [...new Set(names)];
}

/** Whether the volume belongs to the former namespace, and the manifest would start a new one. */
function isLeftBehind(manifest: Manifest, former: string, volume: VolumeView): boolean {
  const { name, labels, isSynced } = volume;
  const { services } = manifest;
  const anonymousOf = labels["skein.service"];
  if (anonymousOf !== undefined)
    return services.some((spec) => anonymousOf === `${former}/${spec.name}`);
  if (!isSynced) return hasSuccessor(manifest, former, name);
  const mounts = services.flatMap(({ template }) => mountsOf(template));
  const writesFolder = mounts.some((mount) => isLocalMount(mount) && !mount.readOnly);
  return labels["skein.namespace"] === former && writesFolder;
}

/** Whether the manifest has the same volume under its own name, as `store_data` for `shop_data`. */
function hasSuccessor({ namespace, services }: Manifest, former: string, volume: string): boolean {
  if (!volume.includes(former)) return false;
  const successor = volume.replace(former, namespace);
  return services.flatMap(listWrittenVolumes).some((source) => mayMatchVolume(source, successor));
}

function listWrittenVolumes({ template }: ServiceSpec): readonly string[] {
  const sources: string[] = [];
  for (const { kind, source, readOnly } of mountsOf(template))
    if (kind === "volume" && source !== undefined && !readOnly) sources.push(source);
  return sources;
}
