import type { NodeId } from "../../lib/index.ts";
import type { ClusterState, Token } from "./cluster-state.ts";
import type { Asker } from "./deed.ts";
import { nodeName } from "./task-name.ts";

/** On whose authority something is asked for, where that is not whoever has the machine. */
export type Authority = {
  readonly tokenId: string;
  /** By which the token has to be good, wall clock, ms. */
  readonly nowMs: number;
};

/** Of clients. Each may do all that those before it may. */
export const roles = ["viewer", "deploy", "admin"] as const;

/** What a client's token allows. */
export type Grant = Pick<Token, "namespaces"> & { readonly role: (typeof roles)[number] };

/** Undefined for a token that is not there, or not for clients. */
export function grantOf(token: Token | undefined): Grant | undefined {
  if (token === undefined || token.role === "node") return undefined;
  const { role, namespaces } = token;
  return { role, ...(namespaces && { namespaces }) };
}

const tokenAuthor = "token ";

/** How people read who asked: a token's id is public, and the local socket knows no names. */
export function authorOf(tokenId: string | undefined): string {
  return tokenId === undefined ? "local" : `${tokenAuthor}${tokenId}`;
}

/** The token that {@link authorOf} names. */
export function tokenIdOf(author: string): string | undefined {
  return author.startsWith(tokenAuthor) ? author.slice(tokenAuthor.length) : undefined;
}

/** What a machine knows of who asks it. */
export type Asked = {
  /** See {@link authorOf}. */
  readonly author: string;
  /** The client's IP address, where it came over the network. */
  readonly from?: string | undefined;
  /** Of a change that has waited for a quorum: when it was asked for, wall clock, ms. */
  readonly queuedAtMs?: number | undefined;
};

/** With the names of now: a record outlives the token and the machine. */
export function askerOf(state: ClusterState, asked: Asked & { readonly self: NodeId }): Asker {
  const { self, author, from, queuedAtMs } = asked;
  const tokenId = tokenIdOf(author);
  const tokenName = state.tokens.get(tokenId ?? "")?.name;
  return {
    node: nodeName(state, self),
    ...(tokenId !== undefined && { tokenId }),
    ...(tokenName !== undefined && { tokenName }),
    ...(from !== undefined && { from }),
    ...(queuedAtMs !== undefined && { queuedAtMs }),
  };
}

/** Why a token does not allow API requests. */
export type TokenRefusal = {
  readonly summary: string;
  /** Whether the holder may be able to create a new token. */
  readonly mayBeAdmin?: boolean;
};

/** Why a client token that was valid is not any more; undefined while it is. */
export function endOfAccess(token: Token | undefined, nowMs: number): TokenRefusal | undefined {
  if (token === undefined) return { summary: "The token was revoked.", mayBeAdmin: true };
  if (token.role === "node")
    return { summary: "This token only lets machines join.", mayBeAdmin: true };
  if (token.expiresAtMs > nowMs) return undefined;
  return token.role === "viewer" || token.role === "deploy"
    ? { summary: "The token has expired. Ask an admin for a new one." }
    : { summary: "The token has expired.", mayBeAdmin: true };
}
