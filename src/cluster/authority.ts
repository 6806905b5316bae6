import type { Token } from "./cluster-state.ts";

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

/** Why whoever had a good token for clients may do nothing with it now; undefined while he may. */
export function endOfAccess(token: Token | undefined, nowMs: number): string | undefined {
  const role = grantOf(token)?.role ?? "admin";
  const kept = token?.namespaces?.map((each) => ` -n ${each}`).join("") ?? "";
  const remedy = `Set SKEIN_TOKEN to one made on a member with: skein token create --role ${role}${kept}`;
  if (token === undefined) return `The token was revoked. ${remedy}`;
  if (token.role === "node") return `This token only lets machines join. ${remedy}`;
  return token.expiresAtMs > nowMs ? undefined : `The token has expired. ${remedy}`;
}
