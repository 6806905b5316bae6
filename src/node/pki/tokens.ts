// Generates token secrets, and verifies join tokens and API tokens.

import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import {
  deriveTokenPublicKey,
  metricsProofAudience,
  verifyTokenProof,
} from "../../api/client/io/token-proof.ts";
import type { TokenUse } from "../../api/server/access.ts";
import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  checkJoinToken,
  checkTokenValidity,
  type Token,
  type TokenRefusal,
} from "../../model/state/index.ts";

/** The cluster state stores only this hash. */
export function hashSecret(secret: string): string {
  return createHash("sha256").update(secret).digest("hex");
}

/**
 * Generates a 64-bit token id and a secret of at least 192 bits. With `isKey`, the holder can prove
 * possession without revealing the secret: see `token-proof.ts`.
 */
export function generateTokenSecret({ isKey }: { readonly isKey: boolean }): {
  readonly secret: string;
  /** The fields that are stored in the cluster state. */
  readonly stored: Pick<Token, "id" | "secretHash" | "publicKey">;
} {
  const secret = randomBytes(isKey ? 32 : 24).toString("base64url");
  const stored = { id: randomBytes(8).toString("hex"), secretHash: hashSecret(secret) };
  return {
    secret,
    stored: isKey ? { ...stored, publicKey: deriveTokenPublicKey(secret) } : stored,
  };
}

function matchesSecret(token: Token, secretHash: string): boolean {
  const given = Buffer.from(secretHash, "hex");
  const expected = Buffer.from(token.secretHash, "hex");
  return given.length === expected.length && timingSafeEqual(given, expected);
}

/** Each token's last valid proof. A client repeats it in every request, and verifying it is slow. */
const verifiedProofs = new WeakMap<Token, { readonly nodeId: string; readonly hash: string }>();

function isValidProof(token: Token, given: string, nodeId: string): boolean {
  const { id, publicKey } = token;
  if (publicKey === undefined) return false;
  // The time to compare hashes reveals nothing about the proof.
  const hash = hashSecret(given);
  const verified = verifiedProofs.get(token);
  if (verified?.nodeId === nodeId && verified.hash === hash) return true;
  const isValid = verifyTokenProof(publicKey, { tokenId: id, nodeId }, given);
  if (isValid) verifiedProofs.set(token, { nodeId, hash });
  return isValid;
}

/** Returns why a node may not join with this token, or undefined if it may. */
export function verifyJoinToken(
  state: ClusterState,
  {
    nodeId,
    tokenId,
    secretHash,
  }: { readonly nodeId: NodeId; readonly tokenId: string; readonly secretHash: string },
  nowMs: number,
): string | undefined {
  const token = state.tokens.get(tokenId);
  const refusal = checkJoinToken(token, nowMs, { isRepeated: state.nodes.has(nodeId) });
  if (refusal !== undefined || token === undefined) return refusal;
  if (matchesSecret(token, secretHash)) return undefined;
  return "The join token's secret is invalid. Create a new token with: skein token create";
}

/**
 * Verifies a bearer token: `ID.SECRET`, or `ID.PROOF` for this node. Returns why it is refused, or
 * undefined if it is valid.
 */
export function verifyApiToken(
  state: ClusterState,
  bearer: string | undefined,
  {
    self,
    nowMs,
    isForMetrics,
  }: { readonly self: NodeId; readonly nowMs: number } & Partial<TokenUse>,
): TokenRefusal | undefined {
  if (bearer === undefined)
    return { summary: "Remote access to the API requires a token.", mayBeAdmin: true };
  const [id = "", secret = ""] = bearer.split(".");
  const token = state.tokens.get(id);
  // Reveal nothing about a token to a client without its secret.
  const isHolder = (candidate: Token) =>
    matchesSecret(candidate, hashSecret(secret)) ||
    (isForMetrics && isValidProof(candidate, secret, metricsProofAudience)) ||
    isValidProof(candidate, secret, self);
  if (token !== undefined && isHolder(token)) return checkTokenValidity(token, nowMs);
  if (token !== undefined && isValidProof(token, secret, metricsProofAudience))
    return { summary: "The token is valid for /metrics only.", mayBeAdmin: true };
  return { summary: "The token is not known to this cluster, or was revoked.", mayBeAdmin: true };
}
