// Plans the restore that brings back the data which an earlier one has replaced.

import { ApiError } from "../../../api/contract/index.ts";
import { locationsOfData } from "../../../model/state/backups/data-locations.ts";
import { listReplacedData, type ReplacedData } from "../../../model/state/backups/replaced-data.ts";
import type { RestoredData } from "../../../model/state/backups/restore-record.ts";
import { projectOfRestore } from "../../../model/state/backups/restores.ts";
import { type ClusterState, nodeName } from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { buildStore } from "./members.ts";
import { listProjectData } from "./project-data.ts";
import { planReleaseReturn } from "./release-data.ts";

type Request = {
  /** A volume or, with `isScope`, a namespace or a service's key. */
  readonly name: string;
  readonly isScope: boolean;
  readonly id: string;
};

/** Undefined unless `id` is that of a restore which has kept some of the named data. */
export function planUndo(state: ClusterState, request: Request) {
  const { replaced, scope } = selectReplacedData(state, request);
  if (replaced.length === 0) return undefined;
  const data = replaced.map((kept) => toUndoData(state, kept));
  const servers = replaced.filter(({ isServer }) => isServer).map(({ service }) => service);
  const release = planReleaseReturn(state, scope ?? "", replaced[0]?.release);
  const store = buildStore(state, { data, scope, release }, servers);
  // A release changes only some data of its project.
  const others = scope === undefined || release ? [] : listProjectData(state, scope);
  const pooled = data.flatMap(({ volume, group }) =>
    group === undefined ? [] : (groupOfVolume(state, volume)?.volumes ?? []),
  );
  const selectOthers = (volumes: readonly string[]) =>
    [...new Set(volumes)].filter((name) => !data.some(({ volume }) => volume === name)).join(", ");
  const staying = selectOthers(
    others.map(({ volume }) => volume).filter((name) => !pooled.includes(name)),
  );
  const warnings = [
    staying && `nothing is kept of ${staying}, which stays as it is`,
    selectOthers(pooled) && `${selectOthers(pooled)} will go back with it`,
  ];
  return { store, data, scope, replaced, release, warnings: warnings.filter(Boolean) };
}

/** One volume of a project comes back with the other data of its service, such as a database's log. */
function selectReplacedData(state: ClusterState, { name, isScope, id }: Request) {
  const all = listReplacedData(state).filter((replaced) => replaced.id === id);
  const volumes = isScope ? listProjectData(state, name).map(({ volume }) => volume) : [name];
  const named = all.find(({ volume }) => volumes.includes(volume));
  if (named === undefined) return { replaced: [], scope: undefined };
  const project = projectOfRestore(named);
  const isWhole = named.release !== undefined || (isScope && name === project);
  const isPart = project !== undefined && !isWhole;
  const others = all.filter(
    (replaced) => replaced !== named && (!isPart || replaced.service === named.service),
  );
  return { replaced: [named, ...others], scope: isPart ? undefined : named.scope };
}

export function toUndoData(state: ClusterState, replaced: ReplacedData): RestoredData {
  const { id, volume, node, service, slot, atMs, group, keptSnapshot } = replaced;
  const pool = groupOfVolume(state, volume);
  // A snapshot follows its pool to other nodes, whereas files stay where they were replaced.
  const location = locationsOfData(state, volume).find(
    ({ nodeId, lost }) => !lost && (group !== undefined || nodeName(state, nodeId) === node),
  );
  if (location === undefined || pool?.id !== group)
    throw new ApiError(
      "conflict",
      `${volume} has moved or was lost since that restore, so its replaced data on ${node} cannot come back. Restore a backup instead.`,
    );
  const lineage = location.backup?.lineage;
  return {
    ...{ volume, node, slot, source: volume, id: keptSnapshot ?? id, atMs, hadData: true },
    ...(service && { service }),
    ...(lineage && { lineage }),
    ...(group && { group }),
  };
}
