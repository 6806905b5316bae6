/** Certificates of people's host names: which are wanted, due and failing, and getting them. */
export { CertificateError } from "./errors.ts";
export { chosenIssuer, issuerWarnings } from "./issuer-choice.ts";
export { startIssuing } from "./issuing-loop.ts";
export { ensureAuthority } from "./obtain.ts";
export { toStore } from "./own-secrets.ts";
export type { Challenge, IssuingParts, Wanted } from "./parts.ts";
export { certificateViews, certificateWarnings, redirectsToHttps, servesHttps } from "./views.ts";
export { ingressRules, isAcme, wantedHosts, watchHttps } from "./wanted.ts";
export { openWays } from "./ways.ts";
