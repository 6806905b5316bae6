/**
 * TLS certificates for ingress hosts: which are needed, due or failing, and how they are obtained.
 */

export {
  findDeadAddresses,
  isInZones,
  selectChallengeTypes,
  withoutDnsChallenge,
} from "./challenge-types.ts";
export { startIssuing } from "./issuing-loop.ts";
export { ensureAuthority, replaceAuthority } from "./obtain.ts";
export type { Challenge, IssuingDeps } from "./types.ts";
