// Maps the source address of local traffic to a running task or to the host.

import { codeOf, type ReadableCell, whenCell } from "../../../../lib/index.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import { isInRange } from "../../../../model/state/index.ts";
import type { Directory, Party } from "../../directory.ts";
import type { NamedTask } from "../../name-table.ts";

/**
 * Whether a local task's process has exited. The engine reuses its address at once, and may report
 * nothing, for example while it restarts.
 */
export function hasEnded({ here }: NamedTask): boolean {
  if (here?.pid === undefined) return false;
  try {
    return !process.kill(here.pid, 0);
  } catch (error) {
    return codeOf(error) === "ESRCH";
  }
}

/** Identifies the owner of a host or bridge address. Undefined if it is unknown. */
export function whoIs(directory: Directory, source: string): Party | "machine" | undefined {
  const party = directory.containers.get(source);
  if (party !== undefined) return hasEnded(party.task) ? undefined : party;
  // A host process that connects to a local address uses that address as its source.
  return isInRange(directory.range, source) || source.startsWith("127.") ? "machine" : undefined;
}

/** Resolves once the directory satisfies `predicate`, or after `ms`. */
export async function untilKnown(
  directory: ReadableCell<Directory | undefined>,
  knows: (directory: Directory) => boolean,
  ms: number,
): Promise<void> {
  const signal = timeoutSignal(ms);
  await whenCell(directory, (now) => now !== undefined && knows(now), { signal }).catch(
    () => undefined,
  );
}
