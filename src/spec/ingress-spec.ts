import { z } from "zod";

const text = z.string();
const optionalTrue = z.literal(true).optional();

/**
 * What a rule asks of the proxy besides where requests go. It reaches the route table as it is,
 * and changing it restarts nothing. Each field has a key in `ingress-keys.ts`, and is read and
 * written by `ingress-options.ts`.
 */
export const routeOptionsSpec = z.strictObject({
  /** A cookie keeps each client with its replica. */
  isSticky: optionalTrue,
  /** Its part of the requests, beside other services with the same host and path. */
  weight: z.int().min(0).max(10_000).optional(),
  /** The replicas speak HTTP/2 without TLS. */
  isH2c: optionalTrue,
  /** The replica is asked without the rule's path. */
  stripsPrefix: optionalTrue,
});

/** One `host[/path] -> port` rule of `x-ingress`, served by every node. */
export const ingressRuleSpec = z.strictObject({
  /** Lower-case host name; a leading `*.` matches exactly one label. */
  host: text,
  /** Path prefix, always starting with `/`. */
  path: text,
  port: z.int().min(1).max(65_535),
  /** Absent when nothing of it is set. */
  options: routeOptionsSpec.optional(),
});

export type RouteOptions = z.infer<typeof routeOptionsSpec>;
