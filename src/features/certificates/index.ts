/** Certificates of people's host names: which are wanted, due and failing, and getting them. */
export { startIssuing } from "./issuing-loop.ts";
export { ensureAuthority } from "./obtain.ts";
export type { Challenge, IssuingParts } from "./parts.ts";
export { openWays } from "./ways.ts";
