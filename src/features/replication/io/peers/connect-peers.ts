// Implements `ReplicationPeers` on the peer network.

import {
  describeRpcFailure,
  type RpcHost,
  serveUnary,
  unaryClient,
} from "../../../../transport/index.ts";
import type { ReplicationPeers } from "../../replicator/deps.ts";
import { prepareProtocol } from "./protocol.ts";
import { serveTransfers } from "./receive-transfer.ts";
import { TransferSender } from "./send-transfer.ts";

export function createPeers(host: RpcHost): ReplicationPeers {
  const prepare = unaryClient(host, prepareProtocol);
  const explain = (cause: unknown) => {
    throw new Error(describeRpcFailure(cause, "The standby"), { cause });
  };
  return {
    prepare: (node, request, options) => prepare(node, request, options).catch(explain),
    transfer: (node, request, stream, options) =>
      new TransferSender(host, node, request).send(stream, options).catch(explain),
  };
}

export function servePeers(host: RpcHost, standby: ReplicationPeers): AsyncDisposable {
  serveUnary(host, prepareProtocol, (request, { from, signal }) =>
    standby.prepare(from, request, { signal }),
  );
  return serveTransfers(host, (...call) => standby.transfer(...call));
}
