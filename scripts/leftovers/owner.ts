// Names what a test creates on the host, so that it can be found and removed afterwards.

import { existsSync, mkdtempSync } from "node:fs";
import { join } from "node:path";

/** Holds the name of a job of the test runner. Every process that the job starts inherits it. */
export const ownerVariable = "SKEIN_TEST_OWNER";

export const isRunnerJob: boolean = process.env[ownerVariable] !== undefined;

/** The start of every name that belongs to the process with this id, or to one of its jobs. */
export function prefixOf(pid: number): string {
  return `skein-test-${pid}-`;
}

/**
 * A test begins the names of its network namespaces, control groups and containers with this. It
 * is the name of the runner's job, or stands for this process if that was started by hand.
 */
export const ownerName: string = process.env[ownerVariable] ?? `${prefixOf(process.pid)}own`;

/** Creates the directory of a job or an engine. Its base name is the name of that owner. */
export function createOwnedDirectory(parent: string): string {
  return mkdtempSync(join(parent, prefixOf(process.pid)));
}

/** The prefixes among these names whose process no longer exists. */
export function findAbandonedPrefixes(names: Iterable<string>): ReadonlySet<string> {
  const prefixes = new Set<string>();
  for (const name of names) {
    const pid = /^skein-test-(\d+)-/.exec(name)?.[1];
    if (pid !== undefined && !existsSync(`/proc/${pid}`)) prefixes.add(prefixOf(Number(pid)));
  }
  return prefixes;
}
