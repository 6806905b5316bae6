// Queries systemd.

import type { Abortable } from "../async.ts";
import { runCommand } from "./run-command.ts";

export async function isHostStopping(options: Abortable): Promise<boolean> {
  return (await readProperty(["SystemState"], options)) === "stopping";
}

/** False for a unit that stops as part of a restart. */
export async function hasStopJob(unit: string, options: Abortable): Promise<boolean> {
  const jobs = await runCommand(["systemctl", "list-jobs", "--no-legend", "--full", unit], options);
  const [_id, _unit, type] = jobs.trim().split(/\s+/);
  return type === "stop";
}

/** Without a unit, reads a property of the service manager itself. */
export async function readProperty(
  query: readonly [name: string] | readonly [name: string, unit: string],
  options: Abortable,
): Promise<string> {
  const output = await runCommand(
    ["systemctl", "show", "--value", "--property", ...query],
    options,
  );
  return output.trim();
}
