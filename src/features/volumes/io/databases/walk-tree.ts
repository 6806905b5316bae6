// Walks a tree that its containers may change at any moment. Each step goes through a descriptor
// and follows no symbolic link, so swapping one in cannot lead outside.

import {
  type BigIntStats,
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readdirSync,
  readlinkSync,
} from "node:fs";
import { codeOf } from "../../../../lib/index.ts";
import { maxDepth, pinFlags } from "../pods/untrusted-tree.ts";

/** Paths inside a tree are bytes, represented as Latin-1. They begin with `/`, except the root's. */
export type Tree = {
  /** A directory or a single file. */
  readonly root: string;
  /** If set, all other files are left out, and so are the directories that have none of these. */
  readonly only?: readonly string[] | undefined;
};

export type Visit = {
  readonly path: string;
  readonly stats: BigIntStats;
  /** For a symbolic link. */
  readonly target?: Buffer;
  /** Leads to the entry until the next one is requested. */
  readonly at: Buffer;
};

/** Bounds the daemon's memory, which has a stamp for each. */
export const maxEntries = 200_000;

/** A directory precedes its contents. Sockets, and entries that vanish meanwhile, are left out. */
export function* walkTree({ root, only }: Tree): Generator<Visit> {
  const wanted = only && new Set(only.flatMap(withAncestors));
  let count = 0;
  for (const visit of walk(Buffer.from(root), "", wanted)) {
    count += 1;
    if (count > maxEntries) throw new Error(`It has more than ${maxEntries} files.`);
    yield visit;
  }
}

function* walk(at: Buffer, path: string, wanted: Set<string> | undefined): Generator<Visit> {
  const stats = lstatSync(at, { bigint: true, throwIfNoEntry: false });
  if (stats === undefined || stats.isSocket()) return;
  if (stats.isSymbolicLink()) {
    const target = unlessReplaced(() => readlinkSync(at, "buffer"));
    if (target) yield { path, stats, at, target };
    return;
  }
  if (!stats.isDirectory()) return yield { path, stats, at };
  requireShallow(path);
  using directory = pin(at);
  if (!directory?.stats.isDirectory()) return;
  yield { path, stats: directory.stats, at };
  for (const name of listNames(directory.path)) {
    if (wanted?.has(`${path}/${name}`) === false) continue;
    yield* walk(pathIn(directory.path, `/${name}`), `${path}/${name}`, wanted);
  }
}

export function requireShallow(path: string): void {
  if (path.split("/").length > maxDepth)
    throw new Error(`Its directories are nested deeper than ${maxDepth}.`);
}

export function listNames(directory: string | Buffer): readonly string[] {
  return unlessReplaced(() => readdirSync(directory, "latin1").sort()) ?? [];
}

/** Holds whatever is at a path now, without opening it. Undefined if nothing is. */
export function pin(at: Buffer) {
  const fd = unlessReplaced(() => openSync(at, pinFlags));
  if (fd === undefined) return undefined;
  const stats = fstatSync(fd, { bigint: true });
  return { path: `/proc/self/fd/${fd}`, stats, [Symbol.dispose]: () => closeSync(fd) };
}

export function pathIn(root: string, path: string): Buffer {
  return Buffer.concat([Buffer.from(root), Buffer.from(path, "latin1")]);
}

export function typeOf({ mode }: { readonly mode: bigint | number }): number {
  return Number(mode) & constants.S_IFMT;
}

/** `/a/b` gives the root's empty path, `/a` and `/a/b`. */
export function withAncestors(path: string): readonly string[] {
  return path.split("/").map((_, index, names) => names.slice(0, index + 1).join("/"));
}

export function unlessReplaced<Result>(action: () => Result): Result | undefined {
  try {
    return action();
  } catch (error) {
    if (codeOf(error) === "ENOENT" || codeOf(error) === "EINVAL") return undefined;
    throw error;
  }
}
