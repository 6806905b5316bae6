/**
 * Secrets, configs and registry credentials: which node may decrypt them, and how containers get
 * them.
 */
export { SecretsError } from "./errors.ts";
export { keysNeededOn, mayStartContainers } from "./readers.ts";
export {
  accountKey,
  authorityKey,
  certificateKey,
  findShareableEnvelopes,
  type SealedName,
  sealedKinds,
  ticketKey,
} from "./sealed-name.ts";
export { renderSecretFiles } from "./value-files.ts";
export { withMountedFiles, withRewrittenPaths } from "./with-files.ts";
