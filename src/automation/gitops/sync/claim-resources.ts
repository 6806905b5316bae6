// Keeps two sources from writing the same resource, and lets one commit move it between them.

import { DeployError } from "../../../api/client/deploy-context.ts";
import { type Abortable, whenCell, withTimeout } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import {
  formatResource,
  type Inventory,
  toObjectName,
} from "../../../model/state/automation/source-inventory.ts";
import { findOtherManager, isAboutToSync } from "../../../model/state/automation/source-overlap.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { objectKey } from "../../../model/state/objects/stored-object.ts";
import type { NodeContext } from "../../../node/context.ts";
import { requireSource } from "../update-source.ts";
import type { SyncRequest } from "./sync-request.ts";

type Conflict = NonNullable<ReturnType<typeof findConflict>>;

const handoverTimeoutMs = 60_000;
/** Only the leader syncs, so a lock in its process makes checking and saving one step. */
const claims = new Semaphore(1);

/** Saves an inventory, unless another source manages one of its pending writes. */
export async function claimResources(
  { state, clock }: Pick<NodeContext, "state" | "clock">,
  request: SyncRequest,
  inventory: Inventory,
  { signal }: Abortable,
): Promise<void> {
  const find = () => findConflict(state.get(), request, inventory);
  const first = find();
  const source = requireSource(state.get(), request.source.name);
  const isDecided = () => {
    const manager = find()?.manager;
    return manager === undefined || !isAboutToSync(manager, source, request.rendered.commit);
  };
  if (request.isDryRun) {
    if (first && isDecided()) throw toError(first);
    return;
  }
  if (first !== undefined) {
    // The other source may in turn be waiting for what this one gives up.
    await request.saveInventory(withoutPendingWrites(inventory));
    const limit = { timeoutMs: handoverTimeoutMs, reason: toError(first), signal };
    await withTimeout(clock, limit, (limited) => whenCell(state, isDecided, { signal: limited }));
  }
  using _lock = await claims.acquire({ signal });
  const conflict = find();
  if (conflict !== undefined) throw toError(conflict);
  await request.saveInventory(inventory);
}

function findConflict(
  state: ClusterState,
  { source, namespace }: SyncRequest,
  { resources }: Inventory,
) {
  for (const entry of resources.filter(({ pending }) => pending)) {
    const resource = formatResource(entry);
    const manager = findOtherManager(state, source.name, objectKey(toObjectName(entry, namespace)));
    if (manager) return { subject: resource, manager };
    for (const value of entry.pending?.values ?? []) {
      const owner = findOtherManager(state, source.name, value);
      if (owner) return { subject: `The ${value} of ${resource}`, manager: owner };
    }
  }
  return undefined;
}

function withoutPendingWrites(inventory: Inventory): Inventory {
  const resources = inventory.resources
    .filter(({ applied }) => applied)
    .map(({ pending: _pending, ...entry }) => entry);
  return { ...inventory, resources };
}

function toError({ subject, manager }: Conflict): DeployError {
  return new DeployError(
    "conflict",
    `${subject} is managed by the source ${manager.name}. Rename it, or remove it from one of the two sources.`,
  );
}
