import { codeOf, type ReadableCell, whenCell } from "../../../../lib/index.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import { isInRange } from "../../../../model/state/index.ts";
import type { Directory, Party } from "../../directory.ts";
import type { NamedTask } from "../../name-table.ts";

/**
 * An engine gives the address of a container that has ended to the next one at once, and may tell
 * nobody, as while it restarts. The process tells.
 */
export function hasEnded({ here }: NamedTask): boolean {
  if (here?.pid === undefined) return false;
  try {
    return !process.kill(here.pid, 0);
  } catch (error) {
    return codeOf(error) === "ESRCH";
  }
}

/** Who has an address of this machine or of its bridge; undefined for a stranger. */
export function whoIs(directory: Directory, source: string): Party | "machine" | undefined {
  const party = directory.containers.get(source);
  if (party !== undefined) return hasEnded(party.task) ? undefined : party;
  // A program that calls a local address does so from that very address.
  return isInRange(directory.range, source) || source.startsWith("127.") ? "machine" : undefined;
}

/** Resolves when a table has come that knows what is asked for, or after `ms`. */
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
