// Replaces the transport of snapshots, whose compression runs on real threads.

import type { ReplicationPeers } from "../../src/features/replication/replicator/deps.ts";
import { type Abortable, type NodeId, raceAbort, withTimeout } from "../../src/lib/index.ts";
import type { SimProcess } from "../gossip/process.ts";
import type { StorageContext } from "../storage/context.ts";

/** `findStandby` returns nothing while a node is unreachable from this daemon. */
export function createSimPeers(
  context: StorageContext,
  daemon: SimProcess,
  findStandby: (node: NodeId) => ReplicationPeers | undefined,
): ReplicationPeers {
  /** The request and the response are delayed, and each is lost if the peer is unreachable. */
  const call = <Result>(
    to: NodeId,
    { signal }: Abortable,
    handle: (standby: ReplicationPeers, options: Abortable) => Promise<Result>,
  ) => {
    const travel = async (options: Abortable) => {
      await daemon.clock.sleep(context.delayMs(), options);
      const standby = findStandby(to);
      if (standby) return standby;
      throw new Error(`${to} is unreachable.`);
    };
    return withTimeout(daemon.clock, { timeoutMs: 15_000, signal }, async (limit) => {
      const options = { signal: limit };
      const response = raceAbort(handle(await travel(options), options), limit);
      await Promise.allSettled([response]);
      await travel(options);
      return await response;
    });
  };
  return {
    prepare: (to, request, options) =>
      call(to, options, (standby, limit) => standby.prepare(daemon.id, request, limit)),
    transfer: (to, request, stream, options) =>
      call(to, options, (standby, limit) => standby.transfer(daemon.id, request, stream, limit)),
  };
}
