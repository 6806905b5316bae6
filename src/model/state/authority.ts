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

/** The end of a refusal, for one who may be an admin. */
export const adminRemedy =
  "Set SKEIN_TOKEN to one of the least ROLE that you need (viewer, deploy or admin), made on a member with: skein token create --role ROLE";

/** For who does not go by SKEIN_TOKEN, and has advice of their own: a context, the page. */
export function withoutAdminRemedy(refusal: string): string {
  return refusal.replace(` ${adminRemedy}`, "");
}

/** Why whoever had a good token for clients may do nothing with it now; undefined while he may. */
export function endOfAccess(token: Token | undefined, nowMs: number): string | undefined {
  const remedy =
    token?.role === "viewer" || token?.role === "deploy"
      ? "Ask an admin for a new one."
      : adminRemedy;
  if (token === undefined) return `The token was revoked. ${remedy}`;
  if (token.role === "node") return `This token only lets machines join. ${remedy}`;
  return token.expiresAtMs > nowMs ? undefined : `The token has expired. ${remedy}`;
}
