// The public halves of the cluster's keys, and the progress of their rotation.

import { z } from "zod";
import type { NodeId } from "../../../lib/index.ts";

export const trustRootSchema = z.object({
  /** 0 for the key that the cluster was created with. A number is never reused. */
  generation: z.int().min(0),
  /** Ed25519, raw, base64url. */
  clusterPublicKey: z.string().max(64),
  caPem: z.string().max(4_096),
  /** This CA, signed by the one that was active when it was created. */
  crossSignedPem: z.string().max(4_096).optional(),
});

/** One generation of the cluster key and the CA. */
export type TrustRoot = Readonly<z.infer<typeof trustRootSchema>>;

export type KeyRotation = {
  /** The proposer's wall-clock time. */
  readonly startedAtMs: number;
  /** The active key must be replaced: it predates the rotation, or a holder was removed since. */
  readonly needsKey: boolean;
  /** The ids of the nodes and tokens that an admin has agreed to lock out. */
  readonly consent: readonly string[];
};

export type Keyring = {
  /** Signs certificates, and new secrets are sealed to it. */
  readonly active: TrustRoot;
  /** Trusted but not yet used, so it can be discarded. */
  readonly next?: TrustRoot;
  /** Formerly active, and trusted until they are retired. Oldest first. */
  readonly previous: readonly TrustRoot[];
  /** The highest generation assigned so far. */
  readonly lastGeneration: number;
  /** Log index of the last change of the roots. A node that replays its log must not go back. */
  readonly version: number;
  readonly rotation?: KeyRotation;
};

/** A member that may have received the private keys up to a generation. */
export type KeyHolder = { readonly nodeId: NodeId; readonly generation: number };

/** What a node has stored durably and passed to its proxy, as generations. */
export type TrustReport = {
  readonly trusted: readonly number[];
  /** The root that signed the node's certificates. */
  readonly issuer: number;
};

/** `held` lists the private keys on the node's disk. */
export type KeyReport = TrustReport & { readonly held: readonly number[] };

/** Oldest first. */
export function trustedRoots({ previous, active, next }: Keyring): readonly TrustRoot[] {
  return next === undefined ? [...previous, active] : [...previous, active, next];
}

export function activeGeneration({ keyring }: { readonly keyring?: Keyring }): number {
  return keyring?.active.generation ?? 0;
}
