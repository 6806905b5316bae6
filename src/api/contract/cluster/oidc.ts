// API contract for OpenID Connect: trust rules, and the exchange of an ID token for an API token.

import { z } from "zod";
import { trustRuleSchemas } from "../../../model/state/automation/trust-rule.ts";
import { committedSchema } from "../common/changes.ts";
import { namespaceOrPattern } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

const name = z
  .string()
  .regex(
    /^[a-z0-9][a-z0-9-]{0,62}$/,
    "must be at most 63 lower-case letters, digits and -, and start with a letter or a digit",
  );

const trustRuleViewSchema = z.object({
  name: z.string(),
  issuer: z.string(),
  clientId: z.string().optional(),
  clientSecret: z.string().optional(),
  claims: z.array(z.object({ name: z.string(), value: z.string() })),
  role: z.enum(["viewer", "deploy", "admin"]),
  /** Absent if the rule covers all namespaces. */
  namespaces: z.array(z.string()).optional(),
  ttlMs: z.number(),
});

const providerSchema = z.object({
  issuer: z.string(),
  clientId: z.string(),
  clientSecret: z.string().optional(),
});

const exchangedTokenSchema = z.object({
  token: z.string(),
  /** The person or the workflow. */
  name: z.string(),
  role: z.enum(["viewer", "deploy", "admin"]),
  /** Absent if the token covers all namespaces. */
  namespaces: z.array(z.string()).optional(),
  /** A duration, because the client's clock may be wrong. */
  ttlMs: z.number(),
});

export type Provider = z.infer<typeof providerSchema>;
export type ExchangedToken = z.infer<typeof exchangedTokenSchema>;

export const routes = {
  listTrustRules: {
    method: "GET",
    path: "/v1/trust-rules",
    summary: "List the trust rules for OpenID Connect",
    response: z.object({
      /** Of the cluster's CA. Clients verify the nodes with it, and it is a CI job's audience. */
      fingerprint: z.string(),
      rules: z.array(trustRuleViewSchema),
    }),
  },
  setTrustRule: {
    method: "POST",
    path: "/v1/trust-rules/:name",
    summary: "Create or replace a trust rule. A change ends the rule's tokens",
    params: z.object({ name }),
    body: trustRuleSchemas.spec.extend({
      namespaces: z.array(namespaceOrPattern).min(1).max(100).optional(),
    }),
    response: committedSchema,
  },
  removeTrustRule: {
    method: "DELETE",
    path: "/v1/trust-rules/:name",
    summary: "Remove a trust rule, and end its tokens",
    params: z.object({ name: z.string().min(1).max(100) }),
    response: committedSchema,
  },
  listProviders: {
    method: "GET",
    path: "/v1/oidc/providers",
    summary: "List the providers at which people can sign in. It needs no token",
    response: z.array(providerSchema),
  },
  exchangeToken: {
    method: "POST",
    path: "/v1/oidc/token",
    summary: "Exchange an ID token for a short-lived API token. It needs no other token",
    body: z.strictObject({ idToken: z.string().min(1) }),
    response: exchangedTokenSchema,
  },
} as const satisfies RouteContracts;
