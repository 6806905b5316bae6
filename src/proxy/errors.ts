import { CodedError } from "../lib/index.ts";

/**
 * An error in starting or controlling the proxy process.
 * - `proxy_unreachable`: the process does not respond or does not start.
 * - `proxy_refused`: it rejected a control request.
 * - `port_taken`: another process has the cluster port, so peers cannot reach this node.
 * - `already_running`: another proxy process serves this control socket.
 */
export class ProxyError extends CodedError<
  "proxy_unreachable" | "proxy_refused" | "port_taken" | "already_running"
> {}
