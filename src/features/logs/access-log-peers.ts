import { z } from "zod";
import type { NodeContext } from "../../node/context.ts";
import {
  accessPageSchema,
  accessRangeSchema,
  accessSelectionSchema,
} from "../../proxy/access-log-protocol.ts";
import { type RpcHost, serveUnary, unaryProtocol } from "../../transport/index.ts";

const selectProtocol = unaryProtocol({
  id: "/skein/access-log-select/1",
  request: accessSelectionSchema,
  response: z.array(accessRangeSchema),
  timeoutMs: 5_000,
});

const readProtocol = unaryProtocol({
  id: "/skein/access-log-read/1",
  isBulk: true,
  request: accessRangeSchema,
  response: accessPageSchema,
  timeoutMs: 10_000,
});

/** Serves the access logs of this node's proxy, and returns clients for those of any node. */
export function serveAccessLogs(
  host: RpcHost,
  proxy: Pick<NodeContext["proxy"], "selectAccessLogs" | "readAccessLog">,
) {
  return {
    select: serveUnary(host, selectProtocol, proxy.selectAccessLogs.bind(proxy)),
    read: serveUnary(host, readProtocol, proxy.readAccessLog.bind(proxy)),
  };
}

export type AccessLogPeers = ReturnType<typeof serveAccessLogs>;
