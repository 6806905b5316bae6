// A standby's side of replication: it lists its snapshots, and receives those of the primary.

import { CodedError, type NodeId, onAbort } from "../../../lib/index.ts";
import type { GroupEpoch, ReplicationPeers } from "./deps.ts";
import type { LocalCopy } from "./local-copy.ts";
import { roleOf } from "./rules.ts";
import { ensurePool } from "./space.ts";

export function createStandby(copyOf: (group: string) => LocalCopy): ReplicationPeers {
  return {
    async prepare(from, request, options) {
      const copy = copyOf(request.group);
      const group = authorize(copy, from, request);
      const pool = await copy.openIntact(options);
      copy.requireNotAhead(pool, group);
      copy.bases = request.bases;
      return copy.snapshots(pool).map(({ uuid }) => uuid);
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

function accepts(copy: LocalCopy, from: NodeId, { epoch }: GroupEpoch): boolean {
  const group = copy.group();
  return (
    copy.isCurrent.get() &&
    roleOf(group, copy.deps.self) === "standby" &&
    group?.primary === from &&
    group.epoch === epoch &&
    group.operation?.phase !== "choosing"
  );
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
