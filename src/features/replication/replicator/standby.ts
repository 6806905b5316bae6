// A standby's side of replication: it lists its snapshots, and receives those of the primary.

import { type Abortable, CodedError, type NodeId, onAbort } from "../../../lib/index.ts";
import { isAncestor } from "../../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../../model/state/replication/volume-group.ts";
import type { Pool } from "../pool.ts";
import type { GroupEpoch, ReplicationPeers } from "./deps.ts";
import type { LocalCopy } from "./local-copy.ts";
import { isFromLostEpoch, roleOf } from "./rules.ts";
import { ensurePool } from "./space.ts";

export function createStandby(copyOf: (group: string) => LocalCopy): ReplicationPeers {
  return {
    async prepare(from, request, options) {
      const copy = copyOf(request.group);
      // Also while it accepts no transfer: a primary that has just booted checks its pool by this.
      const group = copy.group();
      if (group === undefined || !isStandbyOf(copy, from, request)) throw refusal(copy, from);
      const pool = await copy.openIntact(options);
      copy.requireNotAhead(pool, group);
      if (pool) await holdLostEpoch(copy, pool, group, options);
      copy.bases = request.bases;
      const snapshots = copy.snapshots(pool);
      const newest = snapshots.findLast(({ epoch }) => epoch === group.epoch);
      return { uuids: snapshots.map(({ uuid }) => uuid), ...(newest && { newest }) };
    },

    async transfer(from, request, stream, { signal }) {
      const copy = copyOf(request.group);
      const group = authorize(copy, from, request);
      const cancel = new AbortController();
      const options = { signal: cancel.signal };
      using held = new DisposableStack();
      held.use(onAbort(signal, () => cancel.abort(signal.reason)));
      held.defer(
        copy.groupChanges.subscribe(() => {
          if (!accepts(copy, from, request)) cancel.abort(refusal(copy, from));
        }),
      );
      held.use(await copy.lock(options));
      const { snapshot, dataBytes = 0 } = request;
      const pool = await ensurePool(copy, dataBytes, options);
      copy.requireNotAhead(pool, group);
      const diverged = pool.snapshots().find(({ uuid }) => uuid === request.diverged);
      if (diverged) await pool.setHold(diverged, "diverged", options);
      const base = pool.snapshots().find(({ uuid }) => uuid === request.base);
      if (request.base !== undefined && base === undefined)
        throw new Error(
          `${copy.describe()} no longer has the base of a transfer. Another is tried.`,
        );
      // An earlier attempt may have completed without its acknowledgement.
      if (!pool.snapshots().some(({ uuid }) => uuid === snapshot.uuid))
        await pool.receive({ snapshot, base }, stream, options);
      copy.added.set(snapshot);
      authorize(copy, from, request);
    },
  };
}

/** Its primary may be gone, so this may be the only copy. `retireLive` keeps writable data. */
async function holdLostEpoch(copy: LocalCopy, pool: Pool, group: VolumeGroup, options: Abortable) {
  const last = pool.snapshots().at(-1);
  if (last === undefined || last.hold !== undefined || last.epoch === pool.liveEpoch()) return;
  if (!isFromLostEpoch(group, last) || isAncestor(group, last)) return;
  using _lock = await copy.lock(options);
  await pool.setHold(last, "diverged", options);
}

function isStandbyOf(copy: LocalCopy, from: NodeId, { epoch }: GroupEpoch): boolean {
  const group = copy.group();
  return (
    roleOf(group, copy.deps.self) === "standby" && group?.primary === from && group.epoch === epoch
  );
}

function accepts(copy: LocalCopy, from: NodeId, request: GroupEpoch): boolean {
  const isChoosing = copy.group()?.operation?.phase === "choosing";
  return copy.isCurrent.get() && !isChoosing && isStandbyOf(copy, from, request);
}

function authorize(copy: LocalCopy, from: NodeId, request: GroupEpoch) {
  const group = copy.group();
  if (group === undefined || !accepts(copy, from, request)) throw refusal(copy, from);
  return group;
}

function refusal(copy: LocalCopy, from: NodeId): Error {
  return new CodedError(
    "conflict",
    `Node ${copy.nodeName()} does not see itself as a standby of ${copy.nodeName(from)}. If this persists, check that both reach the quorum.`,
  );
}
