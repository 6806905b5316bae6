// Resolves and lists the local files that `skein up` syncs.

import { existsSync, lstatSync, readdirSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";
import { FileSyncError } from "../../../features/file-sync/errors.ts";
import type { MountPoint, ResolvedPath } from "../../../features/file-sync/layout.ts";
import {
  defaultDirectory,
  type FileEntry,
  maxSyncBytes,
  maxSyncEntries,
} from "../../../features/file-sync/listing.ts";
import {
  ancestorsOf,
  isInnerPath,
  joinSubpath,
  relativeWithin,
} from "../../../features/file-sync/paths.ts";
import { codeOf } from "../../../lib/index.ts";
import { formatBytes } from "../../../lib/units.ts";

/** A listed entry. Files have not been read yet, so their `content` is empty. */
export type LocalEntry = FileEntry & { readonly size: number };

export type LocalFiles = {
  /** Sorted by path. */
  readonly entries: readonly LocalEntry[];
  /** Sockets, pipes, devices, and the project's `.git`, which differs in every clone. */
  readonly skipped: readonly string[];
};

/** The real paths against which mount sources are resolved. */
export type BaseDirectories = { readonly project: string; readonly home: string };

const hostPathHint = "mount it by its absolute path, and select its node with `x-machines`";

/** Resolves a mount source. If it is a symlink, it is followed, as an engine would. */
export function resolveLocalPath(path: string, { project, home }: BaseDirectories): ResolvedPath {
  // An absolute path refers to the nodes, and may be inaccessible to this user.
  if (path.startsWith("/") && !existsSync(path)) return { path, real: path, kind: "missing" };
  const real = realPath(path.startsWith("~") ? join(home, path.slice(1)) : resolve(project, path));
  const stats = statSync(real, { throwIfNoEntry: false });
  if (stats === undefined) return { path, real, kind: "missing" };
  return { path, real, kind: stats.isDirectory() ? "directory" : "file" };
}

function realPath(path: string): string {
  try {
    return realpathSync.native(path);
  } catch (error) {
    if (codeOf(error) !== "ENOENT") throw error;
    return join(realPath(dirname(path)), basename(path));
  }
}

/** Lists files without reading them. Throws as soon as a size or count limit is exceeded. */
export function listLocalFiles(
  local: ResolvedPath,
  {
    mountPoints,
    project,
  }: { readonly mountPoints: readonly MountPoint[]; readonly project: string },
): LocalFiles {
  const hidden = new Set(mountPoints.filter(({ isHidden }) => isHidden).map(({ path }) => path));
  const entries = new Map<string, LocalEntry>([["", { ...defaultDirectory(""), size: 0 }]]);
  const skipped: string[] = [];
  let bytes = 0;
  const walk = (path: string) => {
    const real = joinSubpath(local.real, path);
    const isGitDirectory =
      basename(path) === ".git" && relativeWithin(dirname(real), project) !== undefined;
    const entry = isGitDirectory ? undefined : statEntry(real, path);
    if (entry === undefined) return void skipped.push(path);
    if (hidden.has(path) && entry.kind === "directory") return;
    entries.set(path, hidden.has(path) && entry.kind === "file" ? emptyFile(path) : entry);
    bytes += hidden.has(path) ? 0 : entry.size;
    if (bytes > maxSyncBytes) throw limitError(formatBytes(maxSyncBytes), real);
    if (entries.size > maxSyncEntries) throw limitError(`${maxSyncEntries} files`, real);
    if (entry.kind === "directory")
      for (const name of listDirectory(real)) walk(joinSubpath(path, name));
  };
  if (local.kind !== "missing") walk("");
  if (skipped.includes("")) {
    throw new FileSyncError("usage", `it is a socket, a pipe or a device; ${hostPathHint}`);
  }
  for (const point of mountPoints) addMountPoint(entries, point);
  return { entries: [...entries.values()].sort((a, b) => (a.path < b.path ? -1 : 1)), skipped };
}

function statEntry(real: string, path: string): LocalEntry | undefined {
  const stats = lstatSync(real);
  const { uid, gid, mode, size } = stats;
  const entry = { ...defaultDirectory(path), uid, gid, size: 0 };
  if (stats.isDirectory()) return { ...entry, mode: mode & 0o7777 };
  if (stats.isFile()) return { ...entry, kind: "file", mode: mode & 0o777, size };
  if (!stats.isSymbolicLink()) return undefined;
  return { ...entry, kind: "link", content: readlinkSync(real), mode: 0o777 };
}

function listDirectory(directory: string): readonly string[] {
  return readdirSync(directory, { encoding: "buffer" }).map((bytes) => {
    const name = bytes.toString();
    if (bytes.equals(Buffer.from(name))) return name;
    throw new FileSyncError(
      "usage",
      `the name of ${join(directory, name)} is not UTF-8; rename it`,
    );
  });
}

function addMountPoint(entries: Map<string, LocalEntry>, { path, kind }: MountPoint): void {
  if (!isInnerPath(path)) return;
  const directory = (at: string) => ({ ...defaultDirectory(at), size: 0 });
  for (const each of ancestorsOf(path)) {
    if (entries.getOrInsertComputed(each, directory).kind !== "directory") return;
  }
  entries.getOrInsertComputed(path, kind === "file" ? emptyFile : directory);
}

function emptyFile(path: string): LocalEntry {
  return { ...defaultDirectory(path), kind: "file", mode: 0o644, size: 0 };
}

function limitError(limit: string, at: string): FileSyncError {
  const lines = [
    `it exceeds the limit of ${limit} (reached at ${at}). Instead:`,
    "mount only the parts that are needed, or put programs into the image, with `build`",
    "for data, declare a volume and fill it with: skein volume import VOLUME FILE",
    `to use it without copying, ${hostPathHint}`,
    "or deploy on the node that has it, with --in-place",
  ];
  return new FileSyncError("usage", lines.join("\n  - "));
}
