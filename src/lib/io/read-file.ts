// Reads small files that may be missing.

import { readFileSync } from "node:fs";
import type { z } from "zod";
import { codeOf } from "../errors.ts";

/** Returns undefined if the file cannot be read, for any reason. */
export function tryReadFile(path: string): string | undefined {
  try {
    // With any other encoding, Node allocates 64 KiB for a file that reports no size, as in /proc.
    return readFileSync(path, "utf8");
  } catch {
    return undefined;
  }
}

/** Returns undefined if the file is missing. Also if it is unreadable or invalid, after `onError`. */
export function tryReadJson<Value>(
  path: string,
  schema: z.ZodType<Value>,
  onError?: (error: unknown) => void,
): Value | undefined {
  try {
    return schema.parse(JSON.parse(readFileSync(path, "utf8")));
  } catch (error) {
    if (codeOf(error) !== "ENOENT") onError?.(error);
    return undefined;
  }
}

/** This process's limit on open files. Infinite on a system other than Linux. */
export function readOpenFilesMax(): number {
  const limits = tryReadFile("/proc/self/limits") ?? "";
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.POSITIVE_INFINITY);
}
