// Keeps a node out of consensus until the disk check has let it in.

import { type NodeId, raceAbort } from "../../../lib/index.ts";
import type { RaftRunner, RaftTransport } from "../../../raft/index.ts";
import type { DiskCheck } from "./disk-check.ts";

/**
 * Holds back all Raft traffic with a peer until the disk check has asked that peer. A stale node
 * has forgotten votes and entries, so a single vote from it could undo an acknowledged change.
 */
export function gateTransport(
  transport: RaftTransport,
  check: Pick<DiskCheck, "isCleared" | "clear">,
): RaftTransport {
  /** If the check fails, the messages are dropped, and Raft repeats them. */
  const passMessages = (peer: NodeId, pass: () => void): void => {
    if (check.isCleared(peer)) pass();
    else check.clear(peer).then(pass, () => undefined);
  };
  return {
    send: (to, messages) => passMessages(to, () => transport.send(to, messages)),
    onMessages: (listener) =>
      transport.onMessages((from, messages) => passMessages(from, () => listener(from, messages))),
    onDisconnect: (listener) => transport.onDisconnect(listener),
    request: async (to, body, options) => {
      await raceAbort(check.clear(to), options.signal);
      return await transport.request(to, body, options);
    },
    onRequest: (handler) =>
      transport.onRequest(async (from, body, options) => {
        await check.clear(from);
        return await handler(from, body, options);
      }),
    openStream: async (to, options) => {
      await raceAbort(check.clear(to), options.signal);
      return await transport.openStream(to, options);
    },
    onStream: (handler) =>
      transport.onStream(async (from, stream) => {
        await check.clear(from);
        await handler(from, stream);
      }),
  };
}

/**
 * Makes a read barrier wait for the disk check too. The only voter of a cluster needs no peer to
 * become leader, and would otherwise start tasks before its log followers could object.
 */
export function gateBarrier(
  raft: Pick<RaftRunner, "barrier">,
  check: Pick<DiskCheck, "whenChecked">,
): RaftRunner["barrier"] {
  return async (options) => {
    await check.whenChecked(options);
    return await raft.barrier(options);
  };
}
