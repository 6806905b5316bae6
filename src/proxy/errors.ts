import { CodedError } from "../lib/index.ts";

/**
 * An error in starting or controlling the proxy process.
 * - `proxy_unreachable`: the process does not respond or does not start.
 * - `proxy_refused`: it rejected a control request.
 * - `proxy_unsupported`: it is too old for this daemon, which may not replace it.
 * - `port_taken`: another process has the cluster port, so peers cannot reach this node.
 * - `already_running`: another proxy process serves this control socket.
 */
export class ProxyError extends CodedError<
  "proxy_unreachable" | "proxy_refused" | "proxy_unsupported" | "port_taken" | "already_running"
> {}

/** Formats the command that stops a proxy. It needs sudo, as only the daemon's user has access. */
export function formatStopProxyCommand(socketPath: string): string {
  return `sudo skein proxy --stop --socket ${socketPath}`;
}
