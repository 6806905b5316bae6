// Looks at the disks, since the record of data that nothing mounts outlives its files.

import type { DiskStatus } from "../../../api/contract/storage/volume-backups.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import type { Abortable, NodeId } from "../../../lib/index.ts";
import { sourcesOf, storageOf } from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { fanOut } from "../../../transport/rpc.ts";
import { activeTasks } from "../../volumes/io/volume-locks.ts";
import { isNodeDown } from "../../volumes/io/volume-rpc.ts";
import { holdsData, withSourceIdentity } from "../../volumes/storage-guard.ts";
import type { BackupDeps } from "./backup-deps.ts";

type Context = BackupDeps & {
  readonly backups: {
    inspect(node: NodeId, request: { name: string }, options: Abortable): Promise<DiskStatus>;
  };
};

/** What this node has in the place of a storage record's data. */
export async function inspectOwnData(
  deps: BackupDeps,
  name: string,
  options: Abortable,
): Promise<DiskStatus> {
  const { state, self, local } = deps;
  const locations = storageOf(state.get()).get(name)?.locations ?? [];
  let isIntact = true;
  let hasFiles = false;
  for (const location of locations.filter(({ nodeId }) => nodeId === self)) {
    for (const source of sourcesOf(name, location)) {
      // An interrupted restore has left these files, and may replace them.
      const isPartial = !source.startsWith("/") && local.isIncomplete(source);
      const found = isPartial ? undefined : await local.store.probe(source, options);
      if (!holdsData(withSourceIdentity(location, source), found)) isIntact = false;
      if (found !== undefined && !found.isEmpty) hasFiles = true;
    }
  }
  // A standby may be newer than any backup, so the operator decides about a pool.
  if (groupOfVolume(state.get(), name)) return isIntact ? "present" : "other";
  if (hasFiles) return isIntact ? "present" : "other";
  if (!isIntact) return "missing";
  // A running application may have emptied its directory on purpose.
  return activeTasks(deps, { volumes: [name], nodes: [self] }).length > 0 ? "present" : "empty";
}

/** Undefined if the node is down or cannot look. */
export async function askNode(
  context: Context,
  { name, nodeId }: { readonly name: string; readonly nodeId: NodeId },
  { signal }: Abortable,
): Promise<DiskStatus | undefined> {
  if (isNodeDown(context, nodeId)) return undefined;
  try {
    return await context.backups.inspect(nodeId, { name }, { signal });
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}

/** Asks every member on which the named records have data. */
export async function inspectData(
  context: Context,
  { body, signal }: Pick<RouteRequest<"inspectData">, "body" | "signal">,
) {
  await context.catchUp({ signal });
  const state = context.state.get();
  const places = body.names.flatMap((name) => {
    const locations = storageOf(state).get(name)?.locations ?? [];
    const nodes = new Set(
      locations.map(({ nodeId }) => nodeId).filter((id) => state.nodes.has(id)),
    );
    return [...nodes].map((nodeId) => ({ name, nodeId }));
  });
  const { results } = await fanOut(places, (place, options) => askNode(context, place, options), {
    clock: context.clock,
    concurrency: 8,
    signal,
  });
  return { data: [...results].flatMap(([place, status]) => (status ? { ...place, status } : [])) };
}
