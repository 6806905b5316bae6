// Exports the cluster's storage records for a backup, and restores them.

import type { RouteResponse } from "../../api/contract/routes.ts";
import { commit } from "../../api/server/commit.ts";
import type { RouteRequest } from "../../api/server/handler.ts";
import { deadline, whenCell } from "../../lib/index.ts";
import type { UnknownPart } from "../../lib/outline.ts";
import type { CommandOf } from "../../model/state/apply-result.ts";
import { nameFeature } from "../../model/state/fsm/feature-names.ts";
import { compareWithClusterVersion } from "../../model/state/fsm/version-gate.ts";
import {
  type ClusterState,
  describeLoss,
  locationNodeName,
  storageOf,
} from "../../model/state/index.ts";
import { groupsOf } from "../../model/state/replication/groups.ts";
import { storageRecordSchema } from "../../model/state/volumes/storage-codec.ts";
import type { NodeContext } from "../../node/context.ts";

type RestoreCommand = CommandOf<"restore_storage">;

/** How long nodes get to find their data before it is reported as unconfirmed. */
const confirmTimeoutMs = 10_000;

/** The storage records for a backup. A new cluster recognizes their nodes by name. */
export function exportStorageRecords(state: ClusterState) {
  return [...storageOf(state)].map(([name, record]) => {
    const locations = record.locations.map((each) => ({
      ...each,
      nodeName: locationNodeName(state, each),
    }));
    return storageRecordSchema.parse({ ...record, name, locations });
  });
}

/** The storage records with their volume groups, by which the same hosts find their pools again. */
export function exportStorage(state: ClusterState) {
  const groups = [...groupsOf(state).values()].filter(({ volumes }) => volumes.length > 0);
  return { storage: exportStorageRecords(state), ...(groups.length > 0 && { groups }) };
}

/** Commits the records of a backup, and returns the data that no node has found. */
export async function restoreStorageRecords(
  request: RouteRequest<"restoreStorage">,
  { state, submit, clock }: Pick<NodeContext, "state" | "submit" | "clock">,
): Promise<RouteResponse<"restoreStorage">> {
  const { records } = request.body;
  // Parsed JSON has no undefined values, which the inferred type would allow.
  const full = { kind: "restore_storage", ...request.body } as RestoreCommand;
  // Without their records, services could start on empty volumes. So during an upgrade the records
  // are restored without the fields that some member cannot read.
  const { known = full, unknown } = compareWithClusterVersion(full, state.get());
  const warnings = describeOmissions(full, unknown, state.get());
  const index = await commit(submit, known, request);
  const findUnconfirmed = ({ storage }: ClusterState) =>
    records.flatMap(({ name }) =>
      (storage?.get(name)?.locations ?? [])
        .filter(({ lost }) => lost === "restored")
        .map((location) => ({ name, location })),
    );
  const isSettled = (now: ClusterState) => {
    const members = new Set(now.nodes.values().map(({ name }) => name));
    return (
      now.index >= index &&
      !findUnconfirmed(now).some(({ location }) => members.has(location.nodeName))
    );
  };
  using limit = deadline(clock, { timeoutMs: confirmTimeoutMs, signal: request.signal });
  const settled = await whenCell(state, isSettled, limit).catch(() => state.get());
  const unconfirmed = findUnconfirmed(settled).map(({ name, location }) => ({
    name,
    message: describeLoss(settled, name, location),
  }));
  return { unconfirmed, ...(warnings.length > 0 && { warnings }) };
}

/** Names the settings that volumes lose. A volume that the cluster has a record of keeps that. */
function describeOmissions(
  command: RestoreCommand,
  unknown: readonly UnknownPart[],
  state: ClusterState,
): string[] {
  const warnings = new Set<string>();
  for (const part of unknown) {
    const [list, index] = part.path;
    if (typeof index !== "number") continue;
    const name =
      list === "groups" ? command.groups?.[index]?.volumes[0] : command.records[index]?.name;
    if (name === undefined || storageOf(state).get(name)?.locations.length) continue;
    warnings.add(
      `${nameFeature(command, part)} requires a newer version of Skein on every node, so ${name} is restored without it. After the upgrade, deploy a service that declares the volume's settings.`,
    );
  }
  return [...warnings];
}
