/**
 * Secrets, configs and registry credentials: which node may decrypt them, and how containers get
 * them.
 */
export {
  accountKey,
  authorityKey,
  certificateKey,
  type SealedName,
  sealedKinds,
  ticketKey,
} from "../../model/state/keys/sealed-name.ts";
export { SecretsError } from "./errors.ts";
export { findShareableEnvelopes } from "./find-envelopes.ts";
export { withMountedFiles, withRewrittenPaths } from "./inject-files.ts";
export { keysNeededOn, mayStartContainers } from "./key-access.ts";
export { renderSecretFiles } from "./secret-files.ts";
