/**
 * Secrets, configs and registry credentials: which node may decrypt them, and how containers get
 * them.
 */
export { SecretsError } from "./errors.ts";
export { isAtWork, keysNeededOn } from "./readers.ts";
export {
  accountKey,
  authorityKey,
  certificateKey,
  envelopesOf,
  type SealedName,
  sealedKinds,
  ticketKey,
} from "./sealed-name.ts";
export { filesOf } from "./value-files.ts";
export { withMountedFiles, withNamedFiles } from "./with-files.ts";
