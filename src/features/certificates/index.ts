/**
 * TLS certificates for ingress hosts: which are needed, due or failing, and how they are obtained.
 */
export { startIssuing } from "./issuing-loop.ts";
export { ensureAuthority } from "./obtain.ts";
export type { Challenge, IssuingDeps } from "./parts.ts";
export { selectChallengeTypes } from "./ways.ts";
