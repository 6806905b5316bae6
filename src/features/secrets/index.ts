/**
 * Secrets, configs and registry credentials: which node may decrypt them, and how containers get
 * them.
 */
export { SecretsError } from "./errors.ts";
export { withMountedFiles, withRewrittenPaths } from "./inject-files.ts";
export { keysNeededOn, mayStartContainers } from "./key-access.ts";
export {
  accountKey,
  authorityKey,
  certificateKey,
  findShareableEnvelopes,
  type SealedName,
  sealedKinds,
  ticketKey,
} from "./sealed-name.ts";
export { renderSecretFiles } from "./secret-files.ts";
