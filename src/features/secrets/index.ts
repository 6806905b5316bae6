/** Configs, secrets and logins on a machine: who may open what, and what a container gets. */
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
