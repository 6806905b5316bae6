// A directory whose files all change at once, in the layout that programs watch for:
//
//     ..DIGEST/app.conf
//     ..data -> ..DIGEST
//     app.conf -> ..data/app.conf
//
// Containers mount it read-only, so it has only our own links. It is in memory, so calls can be
// synchronous, and never overlap.

import { createHmac } from "node:crypto";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join, relative } from "node:path";
import { setOwner } from "../../secrets/io/memory-files.ts";
import type { ProjectedFile } from "../projections.ts";

const dataLink = "..data";

/** The directory that has the current files. Undefined before the first write. */
export function findCurrentFiles(root: string): string | undefined {
  const link = join(root, dataLink);
  return existsSync(link) ? join(root, readlinkSync(link)) : undefined;
}

/** Whether none of the files, or of the links to them, has been deleted. */
export function hasFiles(root: string, paths: readonly string[]): boolean {
  return [dataLink, ...paths].every((path) => existsSync(join(root, path)));
}

/** Unchanged files are left alone. `digestKey` keeps the directory's name from revealing them. */
export function swapFiles(
  root: string,
  files: readonly ProjectedFile[],
  digestKey: Uint8Array,
): void {
  const digest = createHmac("sha256", digestKey);
  for (const { content, ...rest } of files)
    digest.update(JSON.stringify([rest, content.length])).update(content);
  const name = `..${digest.digest("hex").slice(0, 24)}`;
  addMissingFiles(join(root, name), files);
  if (findCurrentFiles(root) !== join(root, name)) {
    const pending = join(root, `${dataLink}_tmp`);
    rmSync(pending, { force: true });
    symlinkSync(name, pending);
    renameSync(pending, join(root, dataLink));
  }
  linkEntries(root, join(root, dataLink));
  for (const old of readdirSync(root))
    if (old.startsWith("..") && old !== name && old !== dataLink)
      rmSync(join(root, old), { recursive: true });
}

/** Each file appears complete, since containers may already be reading the directory. */
function addMissingFiles(directory: string, files: readonly ProjectedFile[]): void {
  makeDirectory(directory);
  const pending = join(dirname(directory), "..file_tmp");
  rmSync(pending, { force: true });
  for (const file of files) {
    const path = join(directory, file.path);
    if (statSync(path, { throwIfNoEntry: false })?.isFile()) continue;
    makeDirectory(dirname(path));
    writeFileSync(pending, file.content, { flag: "wx", mode: 0o600 });
    chmodSync(pending, file.mode);
    setOwner(pending, { ...file, target: file.path });
    renameSync(pending, path);
  }
}

/** Whatever is not a link is a mount point, or leads to one, and must outlast each swap. */
function linkEntries(directory: string, data: string): void {
  const missing = new Set(existsSync(`${data}/.`) ? readdirSync(data) : []);
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    const isCurrent = missing.delete(entry.name);
    if (entry.name.startsWith("..")) continue;
    if (entry.isDirectory()) linkEntries(path, join(data, entry.name));
    else if (entry.isSymbolicLink() && !isCurrent) unlinkSync(path);
  }
  for (const name of missing)
    symlinkSync(relative(directory, join(data, name)), join(directory, name));
}

/** An engine cannot create a mount point in a read-only mount. */
export function addMountPoint(path: string, kind: "file" | "directory"): void {
  if (existsSync(path)) return;
  makeDirectory(kind === "file" ? dirname(path) : path);
  if (kind === "file") writeFileSync(path, "");
}

/** Unlike a recursive `mkdir`, it does not depend on the umask. */
function makeDirectory(path: string): void {
  if (existsSync(path)) return;
  makeDirectory(dirname(path));
  mkdirSync(path);
  chmodSync(path, 0o755);
}
