import { isUtf8 } from "node:buffer";

/**
 * The passphrase that releases up to 0.5 derived from a file, to open the backups that they wrote.
 * It includes a byte order mark. For a file that is not UTF-8, such as UTF-16 text or a random key,
 * it is all bytes in hexadecimal.
 */
export function decodeLegacyPassphrase(bytes: Buffer): string {
  return isUtf8(bytes) ? bytes.toString().replace(/\r?\n$/, "") : bytes.toString("hex");
}
