import { z } from "zod";
import { CodedError, type NodeId } from "../../../lib/index.ts";
import { hostsSchema } from "../pki/certificate-hosts.ts";
import { issuedSchema, rootSchema } from "../pki/credentials.ts";
import { formerIdentityProofSchema } from "./former-identity.ts";

/** Selects a root by its cluster key. */
export const rootSelector = { clusterPublicKey: z.string().max(64) };

/**
 * Requests of the join protocol. The seed first proves that it belongs to the token's cluster, and
 * only then does the new node request admission. That request is sealed to the cluster key in the
 * token, so a non-voter can forward it without learning the token's secret.
 */
export const joinRequestSchema = z.discriminatedUnion("kind", [
  /** The probe for a duplicate selects no root. */
  z.object({ kind: z.literal("who_are_you"), ...rootSelector }).partial({ clusterPublicKey: true }),
  /** A node that selects no root is refused as too old. */
  z
    .object({ kind: z.literal("admit"), sealed: z.instanceof(Uint8Array), ...rootSelector })
    .partial({ clusterPublicKey: true }),
  z.object({
    kind: z.literal("twin"),
    where: z.string().max(400),
    signature: z.instanceof(Uint8Array),
  }),
]);

export type JoinRequest =
  | { readonly kind: "who_are_you"; readonly clusterPublicKey: string }
  | { readonly kind: "admit"; readonly sealed: Uint8Array; readonly clusterPublicKey: string }
  /** Sent by a duplicate of the receiver before it refuses to start; see `duplicate-node.ts`. */
  | { readonly kind: "twin"; readonly where: string; readonly signature: Uint8Array };

/** Keeps a join request within the size that is accepted from an unauthenticated peer. */
export const joinRoutesMax = 128;

/** A route of the joining host: `size` IPv4 addresses from `first`, through `device`. */
const routeSchema = z.object({
  first: z
    .int()
    .min(0)
    .max(2 ** 32),
  size: z
    .int()
    .min(1)
    .max(2 ** 32),
  device: z.string().max(32),
});

export type JoinRoute = z.infer<typeof routeSchema>;

/** The plaintext of a sealed `admit` request. */
export const sealedJoinSchema = z.object({
  nodeId: z.string().max(128),
  tokenId: z.string().max(64),
  secret: z.string().max(64),
  name: z.string().min(1).max(64),
  address: z.string().max(300),
  labels: z.record(z.string().max(128), z.string().max(256)),
  publicKeyPem: z.string().max(1_024),
  hosts: hostsSchema,
  /** The highest cluster version that the node supports. */
  rules: z.int().positive(),
  /**
   * The routes that the cluster's address range must not hide. The default lets a node that is too
   * old reach the version check, which says so.
   */
  routes: z.array(routeSchema).max(joinRoutesMax).default([]),
  /** Sent by a host that rejoins. */
  former: formerIdentityProofSchema.optional(),
  /** Whether the operator has confirmed that the former node is to be removed. */
  mayRemoveFormer: z.boolean().optional(),
});

export type SealedJoin = z.infer<typeof sealedJoinSchema>;

export const seedSchema = z.object({ membership: z.string().max(2_048) });

export const admittedSchema = issuedSchema.extend({
  clusterId: z.string(),
  ...rootSchema.omit({ clusterPublicKey: true }).shape,
  otherRoots: z.array(rootSchema),
  keyringVersion: z.int().optional(),
  members: z.array(z.object({ nodeId: z.string(), address: z.string() })).max(10_000),
});

/** A node's request to join. The receiver verifies the secret. */
export type NodeAdmission = {
  readonly nodeId: NodeId;
  readonly name: string;
  readonly address: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly tokenId: string;
  readonly secret: string;
  readonly rules: number;
  readonly routes: readonly JoinRoute[];
  /** A node whose key the joining host has proven to hold. */
  readonly formerId?: NodeId | undefined;
  readonly mayRemoveFormer?: boolean | undefined;
};

export function tooOldError(): CodedError<"invalid"> {
  return new CodedError(
    "invalid",
    "its Skein version is older than the cluster's. Install the version that `skein node ls` shows there, then join again.",
  );
}

export function joinPurpose(clusterId: string): string {
  return `join ${clusterId}`;
}
