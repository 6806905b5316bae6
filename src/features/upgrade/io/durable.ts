import { chmodSync, closeSync, fsyncSync, openSync, renameSync, writeFileSync } from "node:fs";
import { open, readdir } from "node:fs/promises";
import { dirname, join } from "node:path";

/** After a power loss the file is the old one or the new one. */
export function replaceFile(path: string, text: string, mode = 0o600): void {
  const draft = `${path}.${process.pid}`;
  writeFileSync(draft, text, { mode, flush: true });
  chmodSync(draft, mode);
  renameSync(draft, path);
  const directory = openSync(dirname(path), "r");
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

/** Resolves when all in a directory is on the disk. */
export async function syncTree(root: string): Promise<void> {
  for (const path of [...(await readdir(root, { recursive: true })), "."]) {
    await using file = await open(join(root, path));
    await file.sync();
  }
}
