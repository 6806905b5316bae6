// Schemas of an ingress rule and its middleware options.

import { z } from "zod";
import { addressRangeSyntax, isAddressRange } from "./address-ranges.ts";
import { authUrlVariables, isSignInUrl, parseAuthUrl } from "./auth-url.ts";
import {
  corsOriginPattern,
  framingHeaderPattern,
  headerNamePattern,
  headerValuePattern,
  maxMaintenancePageLength,
  plainPath,
  redirectTarget,
} from "./ingress-patterns.ts";

const text = z.string();
const optionalTrue = z.literal(true).optional();
const positive = z.int().positive();
const optionalPositive = positive.optional();

/** Each entry replaces all headers of that name. An empty value only removes them. */
const headerRule = z.strictObject({
  name: text
    .regex(headerNamePattern)
    .refine(
      (name) => !framingHeaderPattern.test(name),
      "can only be set by the proxy; remove this header",
    ),
  value: text.regex(headerValuePattern),
});
const headerRules = z.array(headerRule).optional();

/** The client addresses that may connect. An empty list admits nobody. */
export const allowListSpec = z.array(text.refine(isAddressRange, `must be ${addressRangeSyntax}`));

const urlSyntax = `must be an HTTP URL with no other variables than ${authUrlVariables}`;

const forwardAuthSpec = z.strictObject({
  /** Names a service or a route of the cluster, never an outside server. */
  url: text.refine(parseAuthUrl, urlSyntax),
  /** Copied from the authenticator's response to the request. The client's own are removed. */
  headers: z
    .array(headerRule.shape.name.refine((name) => !/^host$/i.test(name), "cannot be Host"))
    .optional(),
  /** Where a client is redirected when the authenticator responds with 401. */
  signIn: text.refine(isSignInUrl, urlSyntax).optional(),
});

const corsSpec = z.strictObject({
  /** Absent if every origin is allowed. */
  origins: z.array(text.regex(corsOriginPattern)).optional(),
  methods: headerRule.shape.value,
  headers: headerRule.shape.value,
  exposedHeaders: headerRule.shape.value.optional(),
  allowsCredentials: optionalTrue,
  maxAgeMs: z.int().nonnegative(),
});

/**
 * The middleware options of an ingress rule. They are copied unchanged into the route table, and
 * changing them restarts nothing. Each field has a key in `ingress-keys.ts`, and is read and
 * written by `ingress-options.ts`.
 */
export const routeOptionsSpec = z.strictObject({
  /** Enables cookie-based sticky sessions. */
  isSticky: optionalTrue,
  /** The share of requests, relative to other services with the same host and path. */
  weight: z.int().min(0).max(10_000).optional(),
  /** The replicas speak HTTP/2 without TLS. */
  isH2c: optionalTrue,
  /** Strips the rule's path prefix before forwarding. */
  stripsPrefix: optionalTrue,
  /** Replaces the rule's path prefix with this one. */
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
  /** Timeout from the end of the request to the response headers. */
  timeoutMs: optionalPositive,
  idleTimeoutMs: optionalPositive,
  /** Applies per client and per node. */
  rateLimit: z.strictObject({ requests: positive, perMs: positive, burst: positive }).optional(),
  /** Basic auth users. A hash of an unknown type matches no password. */
  users: z.array(z.strictObject({ name: text, hash: text })).optional(),
  allow: allowListSpec.optional(),
  forwardAuth: forwardAuthSpec.optional(),
  compresses: optionalTrue,
  isInMaintenance: optionalTrue,
  maintenancePage: text.max(maxMaintenancePageLength).optional(),
  hsts: z
    .strictObject({
      maxAgeMs: z.int().nonnegative(),
      includesSubdomains: optionalTrue,
      isPreloaded: optionalTrue,
    })
    .optional(),
  /** Added to the daemon's trusted proxies. */
  trustedProxies: z.array(text).optional(),
  logsAccess: optionalTrue,
  cors: corsSpec.optional(),
});

/** With `isAdded`, existing headers of that name stay. */
const headerEdits = z.array(headerRule.extend({ isAdded: optionalTrue })).optional();

/** All options that the proxy implements. Only route records can have the additional ones. */
export const proxyOptionsSpec = routeOptionsSpec.extend({
  weight: z.int().nonnegative().optional(),
  requestHeaders: headerEdits,
  responseHeaders: headerEdits,
  /** `rewrite` replaces the whole path. */
  rewritesWholePath: optionalTrue,
  /** Redirects to the request's own URL after `rewrite`, with these parts replaced. */
  redirectParts: z
    .strictObject({
      scheme: z.enum(["http", "https"]).optional(),
      host: text.regex(/^[\w.-]{1,253}$/).optional(),
      port: optionalPositive,
      status: z.literal([301, 302, 303, 307, 308]),
    })
    .optional(),
});

/** One `host[/path] -> port` rule of `x-ingress`, served by every node. */
export const ingressRuleSpec = z.strictObject({
  /** Lower-case host name; a leading `*.` matches exactly one label. */
  host: text,
  /** Path prefix, always starting with `/`. */
  path: text,
  port: z.int().min(1).max(65_535),
  /** Absent if no option is set. */
  options: routeOptionsSpec.optional(),
  /** Read by the daemons, not the proxy. Defaults to a certificate from the cluster's issuer. */
  https: z
    .strictObject({
      mode: z.enum(["local", "off"]).optional(),
      /**
       * By default HTTP is redirected once the certificate is trusted by clients, unless the host
       * was routed before the cluster supported HTTPS.
       */
      redirects: z.boolean().optional(),
      /** Secret names. Without `key`, the certificate's secret also holds the key. */
      certificate: text.optional(),
      key: text.optional(),
    })
    .optional(),
});

export type RouteOptions = z.infer<typeof routeOptionsSpec>;
export type ForwardAuth = z.infer<typeof forwardAuthSpec>;
export type Cors = z.infer<typeof corsSpec>;
export type ProxyOptions = z.infer<typeof proxyOptionsSpec>;

/** A restricted route's host and path, and the published TCP port that bypassed it. */
export const formerRouteSpec = z.strictObject({
  name: z.string(),
  published: z.int().optional(),
  /** The container port. */
  target: z.int(),
});

export type FormerRoute = z.infer<typeof formerRouteSpec>;
