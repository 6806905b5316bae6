// The readiness endpoint for load balancers. It is plain HTTP on the cluster port, where it can
// shadow no application's path.

import { readProxyHeader } from "./http/proxy-header.ts";

export const readinessPath = "/ready";

/** Requested by keepalived once this host has the floating address, so that ports bind at once. */
export const addressAddedTarget = `${readinessPath}?address-added`;

/** Requested by an impaired proxy, to find one that is not. */
export const strictTarget = `${readinessPath}?strict`;

/** Why a node wants no outside traffic. Its proxy still serves whatever arrives. */
export const unreadyReasons = ["starting", "drained", "shutting-down"] as const;
export type UnreadyReason = (typeof unreadyReasons)[number];

/** Why a proxy serves badly: its routes are no longer updated, or HTTP or HTTPS is not open. */
export const impairments = ["no-daemon", "port-closed"] as const;
export type Impairment = (typeof impairments)[number];

export type Readiness = "ready" | UnreadyReason | Impairment;

/** The cluster port of a node. */
export type ProxyAddress = { readonly host: string; readonly port: number };

/** HAProxy checks with `OPTIONS` unless it is given a method. */
const methods = ["GET", "HEAD", "OPTIONS"];
const requestLineMaxBytes = 1_024;

type ReadinessRequest =
  | { readonly kind: "check"; readonly method: string; readonly target: string }
  | { readonly kind: "incomplete" | "other" };

/** Reads the request line, which may follow a PROXY header. No header field matters. */
export function parseReadinessRequest(bytes: Buffer): ReadinessRequest {
  const header = readProxyHeader(bytes);
  if (header.kind === "incomplete") return { kind: "incomplete" };
  const start = header.kind === "header" ? header.length : 0;
  const text = bytes.toString("latin1", start, start + requestLineMaxBytes);
  const mayMatch = methods
    .map((method) => `${method} ${readinessPath}`)
    .some((prefix) => prefix.startsWith(text) || text.startsWith(prefix));
  if (!mayMatch) return { kind: "other" };
  if (!text.includes("\n"))
    return { kind: text.length < requestLineMaxBytes ? "incomplete" : "other" };
  const [method = "", target = ""] = text.split(/\s/, 2);
  const [path] = target.split("?", 1);
  return path === readinessPath ? { kind: "check", method, target } : { kind: "other" };
}
