// API contract for join tokens and API tokens.

import { z } from "zod";
import { committedSchema } from "../common/changes.ts";
import { namespaceOrPattern } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

export const tokenViewSchema = z.object({
  id: z.string(),
  role: z.enum(["node", "viewer", "deploy", "admin"]),
  name: z.string().optional(),
  /** Absent if the token covers all namespaces. */
  namespaces: z.array(z.string()).optional(),
  expiresAt: z.string(),
  usesLeft: z.number().nullable(),
  status: z.enum(["valid", "expired", "used_up"]).default("valid"),
});

export const createdTokenSchema = tokenViewSchema.extend({
  token: z.string(),
  /** The command that joins a node with this token. Empty for an API token. */
  joinCommand: z.string(),
});

/** The caller's permissions. A caller on the local socket needs no token and is an admin. */
export const whoamiSchema = z.object({
  role: z.enum(["viewer", "deploy", "admin"]),
  /** Null means all namespaces. */
  namespaces: z.array(z.string()).nullable(),
  tokenId: z.string().nullable(),
  name: z.string().nullable(),
  expiresAt: z.string().nullable(),
});

/** What a client that is not Skein's needs to reach the API. */
export const apiEndpointsSchema = z.object({
  /** The cluster's name, or `skein` if it has none. */
  cluster: z.string(),
  /** The cluster's CA. `serverName` is a name in every node's certificate. */
  caPem: z.string(),
  serverName: z.string(),
  /** The responding node is first. */
  nodes: z.array(z.object({ id: z.string(), name: z.string(), address: z.string() })),
});

export type ApiEndpoints = z.infer<typeof apiEndpointsSchema>;
export type Whoami = z.infer<typeof whoamiSchema>;
export type TokenView = z.infer<typeof tokenViewSchema>;
export type CreatedToken = z.infer<typeof createdTokenSchema>;

export const routes = {
  createToken: {
    method: "POST",
    path: "/v1/tokens",
    summary: "Create a join token or an API token",
    body: z.strictObject({
      role: z.enum(["node", "viewer", "deploy", "admin"]),
      ttlMs: z
        .number()
        .int()
        .min(1_000)
        .max(365 * 86_400_000),
      uses: z.number().int().min(1).optional(),
      /** A display name for the token's holder. */
      name: z
        .string()
        .regex(
          /^[\p{L}\p{N}][\p{L}\p{M}\p{N}_.@+-]{0,62}$/u,
          "must be at most 63 letters, digits and _ . @ + -, and start with a letter or a digit",
        )
        .optional(),
      /** Restricts a `viewer` or `deploy` token. `pr-*` stands for a prefix. Default: all namespaces. */
      namespaces: z.array(namespaceOrPattern).min(1).max(100).optional(),
    }),
    response: createdTokenSchema,
  },
  listTokens: {
    method: "GET",
    path: "/v1/tokens",
    summary: "List tokens",
    response: z.array(tokenViewSchema),
  },
  revokeToken: {
    method: "DELETE",
    path: "/v1/tokens/:id",
    summary: "Revoke a token",
    params: z.object({ id: z.string().max(64) }),
    response: committedSchema,
  },
  apiEndpoints: {
    method: "GET",
    path: "/v1/api-endpoints",
    summary: "Get the addresses of the nodes and the CA that verifies them",
    response: apiEndpointsSchema,
  },
  whoami: {
    method: "GET",
    path: "/v1/whoami",
    summary: "Get the role and namespaces of the caller",
    response: whoamiSchema,
  },
} as const satisfies RouteContracts;
