import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import { forMetrics, isProved, publicKeyOf } from "../../api/client/io/token-proof.ts";
import type { TokenUse } from "../../api/server/access.ts";
import type { NodeId } from "../../lib/index.ts";
import {
  type ClusterState,
  endOfAccess,
  refusalOf,
  type Token,
  type TokenRefusal,
} from "../../model/state/index.ts";

/** What the agreed state keeps of a secret. */
export function hashSecret(secret: string): string {
  return createHash("sha256").update(secret).digest("hex");
}

/**
 * A new token's id and secret: 64 bits to name it, and at least 192 that nobody guesses. Where it
 * `isKey`, its holder can prove that he has it: see `token-proof.ts`.
 */
export function newSecret({ isKey }: { readonly isKey: boolean }): {
  readonly secret: string;
  /** What the agreed state is told. */
  readonly known: Pick<Token, "id" | "secretHash" | "publicKey">;
} {
  const secret = randomBytes(isKey ? 32 : 24).toString("base64url");
  const known = { id: randomBytes(8).toString("hex"), secretHash: hashSecret(secret) };
  return { secret, known: isKey ? { ...known, publicKey: publicKeyOf(secret) } : known };
}

function isSecretOf(token: Token, secretHash: string): boolean {
  const given = Buffer.from(secretHash, "hex");
  const wanted = Buffer.from(token.secretHash, "hex");
  return given.length === wanted.length && timingSafeEqual(given, wanted);
}

function isProof({ id, publicKey }: Token, given: string, nodeId: string): boolean {
  return publicKey !== undefined && isProved(publicKey, { tokenId: id, nodeId }, given);
}

/** Why a machine with this token is refused; undefined when it may join. */
export function joinRefusal(
  state: ClusterState,
  {
    nodeId,
    tokenId,
    secretHash,
  }: { readonly nodeId: NodeId; readonly tokenId: string; readonly secretHash: string },
  nowMs: number,
): string | undefined {
  const token = state.tokens.get(tokenId);
  const refusal = refusalOf(token, nowMs, { isRepeated: state.nodes.has(nodeId) });
  if (refusal !== undefined || token === undefined) return refusal;
  if (isSecretOf(token, secretHash)) return undefined;
  return "The join token's secret is wrong. Make a new token with: skein token create";
}

/**
 * Why a client with the bearer token `ID.SECRET`, or `ID.PROOF` for the node that is asked, may
 * not use the API; undefined when it may.
 */
export function apiRefusal(
  state: ClusterState,
  bearer: string | undefined,
  {
    self,
    nowMs,
    isForMetrics,
  }: { readonly self: NodeId; readonly nowMs: number } & Partial<TokenUse>,
): TokenRefusal | undefined {
  if (bearer === undefined)
    return { summary: "The API of another machine takes a token.", mayBeAdmin: true };
  const [id = "", secret = ""] = bearer.split(".");
  const token = state.tokens.get(id);
  // Nothing is told of a token to who does not have its secret.
  const isHolder = (of: Token) =>
    isSecretOf(of, hashSecret(secret)) ||
    (isForMetrics && isProof(of, secret, forMetrics)) ||
    isProof(of, secret, self);
  if (token !== undefined && !isForMetrics && isProof(token, secret, forMetrics))
    return { summary: "The token is good for /metrics only.", mayBeAdmin: true };
  if (token === undefined || !isHolder(token)) {
    return { summary: "The token is not known to this cluster, or was revoked.", mayBeAdmin: true };
  }
  return endOfAccess(token, nowMs);
}
