// Probes a host path for its identity, and for whether it is empty, ephemeral or shared.

import { createHash, randomUUID } from "node:crypto";
import { opendir, readFile, realpath, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { type Abortable, codeOf, onAbort } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { networkShareId } from "../../../model/spec/index.ts";
import type { StorageState } from "../volume-store.ts";
import { findMount, networkTypes } from "./mount-table.ts";

const stableTypes = /^(?:ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|overlay|tmpfs)$/;
/** What a new filesystem has, or a checkout of a directory whose content Git ignores. */
const placeholders = ["lost+found", ".gitkeep", ".gitignore", ".keep"];
const onNetwork: StorageState = { shareId: networkShareId };

let bootId: Promise<string> | undefined;

type Result = StorageState | "denied" | undefined;

const timeoutMs = 5_000;
/** A call that hangs cannot be cancelled and holds a thread, so it is not repeated. */
const inFlight = new Map<string, Promise<Result>>();

/** Inspects a file or directory as this process sees it. Undefined if it is missing. */
export async function probePath(path: string, { signal }: Abortable): Promise<Result> {
  const limit = AbortSignal.any([signal, timeoutSignal(timeoutMs)]);
  limit.throwIfAborted();
  const { promise: expired, reject } = Promise.withResolvers<never>();
  using _listener = onAbort(limit, () =>
    reject(
      signal.reason ??
        new Error(`The filesystem of ${path} is not responding. Check its disk or mount.`),
    ),
  );
  // The result of an earlier call may be from before a change that this caller has made.
  while (inFlight.has(path)) await Promise.race([inFlight.get(path), expired]);
  const result = inspect(path).finally(() => inFlight.delete(path));
  inFlight.set(path, result);
  return await Promise.race([result, expired]);
}

async function inspect(path: string): Promise<Result> {
  // Do not access it: a call to an unreachable file server would block a thread.
  if (networkTypes.test(await fileSystemTypeOf(path))) return onNetwork;
  try {
    const real = await realpath(path);
    const stats = await stat(real, { bigint: true });
    const isEmpty = stats.isDirectory() && (await isEmptyDirectory(real));
    const type = await fileSystemTypeOf(real);
    if (networkTypes.test(type)) return onNetwork;
    if (!stats.isDirectory() && !stats.isFile()) return { isEphemeral: true };
    // Cloned disks have equal inodes, so inodes are only comparable under one running kernel.
    bootId ??= readFile("/proc/sys/kernel/random/boot_id", "utf8").catch(() => randomUUID());
    // Editors replace a file when they save it, so identify it by its directory.
    const { dev, ino, birthtimeNs } = stats.isFile()
      ? await stat(dirname(real), { bigint: true })
      : stats;
    const location = `${await bootId}:${dev}:${ino}`;
    return {
      shareId: createHash("sha256").update(location).digest("base64url").slice(0, 16),
      // Other filesystems, such as FAT and FUSE, renumber their inodes at each mount.
      identity: stableTypes.test(type) ? `${ino}:${birthtimeNs}` : type,
      ...(isEmpty && { isEmpty }),
      ...((type === "tmpfs" || type === "ramfs") && { isEphemeral: true }),
    };
  } catch (error) {
    if (codeOf(error) === "ENOENT" || codeOf(error) === "ENOTDIR") return undefined;
    if (codeOf(error) === "EACCES") return "denied";
    throw error;
  }
}

async function isEmptyDirectory(path: string): Promise<boolean> {
  for await (const { name } of await opendir(path)) if (!placeholders.includes(name)) return false;
  return true;
}

function fileSystemTypeOf(path: string): Promise<string> {
  return findMount(path).then(
    ({ type }) => type,
    () => "unknown",
  );
}
