// Maps the source address of local traffic to a running task or to the host.

import { codeOf, type ReadableCell, whenCell } from "../../../../lib/index.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import { isInRange } from "../../../../model/state/index.ts";
import type { DiscoveryTask } from "../../discovery-table.ts";
import type { ServiceDirectory, ServiceTask } from "../../service-directory.ts";

/**
 * Whether a local task's process has exited. The engine reuses its address at once, and may report
 * nothing, for example while it restarts.
 */
export function hasProcessExited({ here }: DiscoveryTask): boolean {
  if (here?.pid === undefined) return false;
  try {
    return !process.kill(here.pid, 0);
  } catch (error) {
    return codeOf(error) === "ESRCH";
  }
}

/** Identifies the owner of a host or bridge address. Undefined if it is unknown. */
export function identifySource(
  directory: ServiceDirectory,
  source: string,
): ServiceTask | "machine" | undefined {
  const serviceTask = directory.containers.get(source);
  if (serviceTask !== undefined)
    return hasProcessExited(serviceTask.task) ? undefined : serviceTask;
  // If the range's route names no source, a host process uses its destination as the source.
  return isInRange(directory.range, source) || source.startsWith("127.") ? "machine" : undefined;
}

/** Resolves once the directory satisfies `predicate`, or after `ms`. */
export async function waitForDirectory(
  directory: ReadableCell<ServiceDirectory | undefined>,
  predicate: (directory: ServiceDirectory) => boolean,
  ms: number,
): Promise<void> {
  const signal = timeoutSignal(ms);
  await whenCell(directory, (now) => now !== undefined && predicate(now), { signal }).catch(
    () => undefined,
  );
}
