import type { Token } from "./cluster-state.ts";

/** On whose authority something is asked for, where that is not whoever has the machine. */
export type Authority = {
  readonly tokenId: string;
  /** By which the token has to be good, wall clock, ms. */
  readonly nowMs: number;
};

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
  const remedy = "Set SKEIN_TOKEN to one made on a member with: skein token create --role admin";
  if (token === undefined) return `The token was revoked. ${remedy}`;
  if (token.role !== "admin") return `This token only lets machines join. ${remedy}`;
  return token.expiresAtMs > nowMs ? undefined : `The token has expired. ${remedy}`;
}
