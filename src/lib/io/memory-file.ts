import { randomUUID } from "node:crypto";
import { closeSync, openSync, readlinkSync, unlinkSync, writeFileSync } from "node:fs";

/**
 * Returns the path of a file in memory that has no name, so that not even a crash leaves it behind.
 * It leads through this process, because ssh closes inherited descriptors.
 */
export function createMemoryFile(text: string, files: DisposableStack): string {
  const path = `/dev/shm/skein-${randomUUID()}`;
  const descriptor = files.adopt(openSync(path, "wx", 0o600), closeSync);
  unlinkSync(path);
  writeFileSync(descriptor, text);
  return `/proc/${readlinkSync("/proc/self")}/fd/${descriptor}`;
}
