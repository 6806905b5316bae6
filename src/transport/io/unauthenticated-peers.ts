// The protocols and limits for peers that are not yet admitted as members.

/** Joins a node to the cluster; see `join/join.ts`. */
export const joinProtocol = "/skein/join/2";
/** Presents the membership certificate to members that do not know this node yet. */
export const helloProtocol = "/skein/hello/1";
/** The only protocols open to unauthenticated peers. */
export const admissionProtocols: ReadonlySet<string> = new Set([joinProtocol, helloProtocol]);
/** Size and time limits for one request from an unauthenticated peer. */
export const unauthenticatedLimits = { maxBytes: 16 * 2 ** 10, receiveMs: 3_000 };
