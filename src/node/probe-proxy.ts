import { probeReadiness } from "../proxy/io/listeners/probe-readiness.ts";
import type { ProbeProxy } from "../proxy/readiness-tracker.ts";
import { splitPeerAddress } from "../transport/io/peer-address.ts";
import type { NodeContext } from "./context.ts";
import { localClusterAddress } from "./start-proxy.ts";

/** Checks the readiness of any node's proxy. Behind NAT, a node cannot reach its own address. */
export function createProxyProbe({
  self,
  settings,
}: Pick<NodeContext, "self" | "settings">): ProbeProxy {
  const ownProxy = localClusterAddress(settings);
  return ({ id, address }, options) =>
    probeReadiness(id === self ? ownProxy : splitPeerAddress(address), options);
}
