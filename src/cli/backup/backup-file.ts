// Reads and writes backup files.

import { lstatSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { restoreError } from "../../client/backup/backup-format.ts";
import { maxFileBytes } from "../../client/backup/encrypted-backup.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync, writeFileInPlaceSync } from "../../lib/io/atomic-file.ts";
import { readFileBounded } from "../../lib/io/bounded-file.ts";
import { openPipe, readPipe } from "../../lib/io/pipe.ts";
import { formatBytes } from "../../lib/units.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/**
 * Writes a backup atomically and durably. A device or pipe is written in place, because replacing
 * it would break its other users.
 */
export function writeBackup(path: string, text: string): void {
  try {
    const existing = statSync(path, { throwIfNoEntry: false });
    if (existing === undefined || existing.isFile())
      writeFileAtomicSync(resolveSymlinks(path), text, { isShared: true });
    else writeFileInPlaceSync(path, text);
  } catch (error) {
    throw new CliError(
      "failed",
      `Cannot write ${path}: ${messageOf(error)}. Check the path, its permissions and the free space.`,
      { cause: error },
    );
  }
}

/** Resolves symbolic links, even if the final target does not exist yet. */
function resolveSymlinks(path: string): string {
  if (statSync(path, { throwIfNoEntry: false }) !== undefined) return realpathSync(path);
  const link = lstatSync(path, { throwIfNoEntry: false });
  if (!link?.isSymbolicLink()) return path;
  return resolveSymlinks(resolve(realpathSync(dirname(path)), readlinkSync(path)));
}

/** Reads a backup from a file, a pipe or stdin (`-`). */
export async function readBackup(
  { workingDirectory, signal }: Session,
  name: string,
): Promise<Buffer> {
  const path = resolve(workingDirectory, name);
  let bytes: Buffer;
  try {
    const pipe = openPipe(path, name);
    if (pipe !== undefined) bytes = await readPipe(pipe, { signal, maxBytes: maxFileBytes });
    else if (statSync(path).size > maxFileBytes) throw tooLargeError(name);
    else bytes = readFileBounded(path, maxFileBytes);
  } catch (error) {
    if (["usage", "interrupted"].includes(codeOf(error) ?? "")) throw error;
    throw restoreError(name, messageOf(error), "");
  }
  if (bytes.length > maxFileBytes) throw tooLargeError(name);
  return bytes;
}

function tooLargeError(name: string): Error {
  return restoreError(name, `it is larger than ${formatBytes(maxFileBytes)}`);
}
