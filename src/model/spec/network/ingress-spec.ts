import { z } from "zod";
import {
  fieldName,
  fieldValue,
  framingField,
  maxPageLength,
  plainPath,
  redirectTarget,
} from "./route-texts.ts";

const text = z.string();
const optionalTrue = z.literal(true).optional();
const positive = z.int().positive();
const optionalPositive = positive.optional();

/** Each takes the place of the headers of its name; one without a value only removes them. */
const headerRules = z
  .array(
    z.strictObject({
      name: text
        .regex(fieldName)
        .refine((name) => !framingField.test(name), "is written by the proxy alone"),
      value: text.regex(fieldValue),
    }),
  )
  .optional();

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
  /** It is asked with this in the place of that path. */
  rewrite: text.regex(plainPath).optional(),
  redirect: z
    .strictObject({
      to: text.regex(redirectTarget),
      isPermanent: optionalTrue,
      dropsPath: optionalTrue,
    })
    .optional(),
  requestHeaders: headerRules,
  responseHeaders: headerRules,
  maxBodyBytes: optionalPositive,
  /** From the end of a request to the head of its answer. */
  timeoutMs: optionalPositive,
  idleTimeoutMs: optionalPositive,
  /** For each client, on each node. */
  rateLimit: z.strictObject({ requests: positive, perMs: positive, burst: positive }).optional(),
  /** Who alone gets in. A hash of an unknown kind fits no password. */
  users: z.array(z.strictObject({ name: text, hash: text })).optional(),
  compresses: optionalTrue,
  isInMaintenance: optionalTrue,
  maintenancePage: text.max(maxPageLength).optional(),
  hsts: z
    .strictObject({
      maxAgeMs: z.int().nonnegative(),
      includesSubdomains: optionalTrue,
      isPreloaded: optionalTrue,
    })
    .optional(),
  /** Besides those of the daemon. */
  trustedProxies: z.array(text).optional(),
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
  /** For the daemons, not the proxy. Absent: a certificate of the cluster's issuer. */
  https: z
    .strictObject({
      mode: z.enum(["local", "off"]).optional(),
      /** Absent: once clients trust the certificate, unless the name is older than HTTPS. */
      redirects: z.boolean().optional(),
      /** The names of secrets. Without `key`, the first has that too. */
      certificate: text.optional(),
      key: text.optional(),
    })
    .optional(),
});

export type RouteOptions = z.infer<typeof routeOptionsSpec>;
