// The public halves of the cluster's keys, and the progress of their rotation.

import { z } from "zod";
import type { NodeId } from "../../../lib/index.ts";

export const trustRootSchema = z.object({
  /** 0 for the key that the cluster was created with. A number is never reused. */
  generation: z.int().min(0),
  /** Ed25519, raw, base64url. */
  clusterPublicKey: z.string().max(64),
  caPem: z.string().max(4_096),
  /** Signatures of earlier keys that lead to this one, for a node that has missed rotations. */
  endorsements: z.array(z.string().max(256)).max(8).optional(),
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

export const keyReportSchema = z.object({
  /** The version of the keyring whose roots and certificates are on its disk and in its proxy. */
  version: z.int(),
  /** The generations whose private keys are on its disk. */
  held: z.array(z.int()).readonly(),
});

export type KeyReport = Readonly<z.infer<typeof keyReportSchema>>;

type WithKeys = { readonly keyring?: Keyring; readonly keyHolders?: readonly KeyHolder[] };

/** Oldest first. */
export function trustedRoots({ previous, active, next }: Keyring): readonly TrustRoot[] {
  return next === undefined ? [...previous, active] : [...previous, active, next];
}

export function activeGeneration({ keyring }: WithKeys): number {
  return keyring?.active.generation ?? 0;
}

/** Whether a key was retired or discarded. False for one that this state is too old to know. */
export function isRetired({ keyring }: WithKeys, generation: number): boolean {
  if (keyring === undefined || generation > keyring.lastGeneration) return false;
  return !trustedRoots(keyring).some((root) => root.generation === generation);
}

/** Such a token is revoked when its root is retired. */
export function pinsOldRoot(state: WithKeys, token: { readonly keyGeneration?: number }): boolean {
  return (token.keyGeneration ?? 0) < activeGeneration(state);
}

export function isKeyHolder(
  { keyHolders = [] }: WithKeys,
  node: NodeId,
  generation: number,
): boolean {
  return keyHolders.some((holder) => holder.nodeId === node && holder.generation >= generation);
}
