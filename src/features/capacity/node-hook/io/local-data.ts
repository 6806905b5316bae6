// Looks on this node's disk for data that the replicated state does not record.

import { readdir } from "node:fs/promises";
import { join } from "node:path";
import { containerLabels } from "../../../../agent/runtime/container-labels.ts";
import { isAnonymousVolume, type VolumeStore } from "../../../../agent/runtime/volume-store.ts";
import { type Abortable, ignoreCodes, type NodeId } from "../../../../lib/index.ts";
import { storageKind } from "../../../../model/spec/storage/volume-drivers.ts";
import { type ClusterState, nodeName } from "../../../../model/state/index.ts";

type Host = {
  readonly self: NodeId;
  readonly state: ClusterState;
  readonly dataDirectory: string;
  readonly volumes: Pick<VolumeStore, "list" | "probe"> | undefined;
};

/** Names a volume with files, whoever created it, or an archive of a scheduled export. */
export async function findLocalData(host: Host, options: Abortable): Promise<string | undefined> {
  return (await findVolume(host, options)) ?? (await findExport(host));
}

async function findVolume(
  { state, volumes }: Host,
  options: Abortable,
): Promise<string | undefined> {
  for (const volume of (await volumes?.list(options)) ?? []) {
    const { name, driver, labels } = volume;
    const kind = storageKind({ name: driver, options: volume.options });
    // Synced files and the cluster's anonymous volumes have a storage record if they matter.
    const isTracked =
      containerLabels.fileSync in labels ||
      state.storage?.get(name)?.kind === "synced" ||
      (isAnonymousVolume(volume) && labels[containerLabels.clusterId] === state.clusterId);
    if (isTracked || kind === "server" || kind === "memory") continue;
    const probe = await volumes?.probe(name, options);
    if (probe && !probe.isEmpty) return `the volume ${name}`;
  }
  return undefined;
}

async function findExport({ self, state, dataDirectory }: Host): Promise<string | undefined> {
  const standard = join(dataDirectory, "exports");
  const configured = state.services
    .values()
    .flatMap(({ spec }) =>
      Object.values(spec.volumes ?? {}).flatMap((each) => each.export?.directory ?? []),
    );
  // Other nodes may write to a configured directory too.
  const marker = `@${encodeURIComponent(nodeName(state, self))}.`;
  for (const directory of new Set([standard, ...configured])) {
    const names = await readdir(directory).catch(ignoreCodes("ENOENT"));
    if (names?.some((name) => directory === standard || name.includes(marker)))
      return `exports in ${directory}`;
  }
  return undefined;
}
