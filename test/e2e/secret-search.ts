import { hash } from "node:crypto";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import type { Test } from "tap";
import { codeOf } from "../../src/lib/index.ts";
import { openFileLogStorage } from "../../src/raft/io/file-log-storage.ts";
import { shortDirectory } from "./directory.ts";

/** Whether data contains a secret or its SHA-256: raw, in hex, or at any offset in base64. */
export function containsSecret(haystack: Uint8Array | string, secret: string): boolean {
  const plain = Buffer.from(secret);
  const forms = [plain, hash("sha256", plain, "buffer")].flatMap((bytes) => [
    bytes,
    bytes.toString("hex"),
    ...[0, 1, 2].map((start) => bytes.toString("base64", start).slice(0, -4)),
  ]);
  const bytes = Buffer.from(haystack);
  return forms.some((form) => bytes.includes(form));
}

export function findFilesWithSecret(directory: string, secret: string): readonly string[] {
  return readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => join(parentPath, name))
    .filter((path) => {
      try {
        return containsSecret(readFileSync(path), secret);
      } catch (error) {
        if (codeOf(error) === "ENOENT") return false; // Deleted by the running daemon.
        throw error;
      }
    });
}

/**
 * Reads the entries from a copy of the Raft log. Its files are masked, so searching them proves
 * nothing.
 */
export async function logEntries(t: Test, dataDirectory: string): Promise<readonly Uint8Array[]> {
  const directory = shortDirectory(t);
  cpSync(join(dataDirectory, "raft"), directory, { recursive: true });
  await using log = await openFileLogStorage({ directory, onFatal: (error) => t.error(error) });
  const entries = log.entries({ from: 1, to: log.lastIndex(), maxBytes: 2 ** 30 });
  return entries.map(({ data }) => Buffer.from(data));
}
