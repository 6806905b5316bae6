// Queries systemd.

import type { Abortable } from "../async.ts";
import { runCommand } from "./run-command.ts";

export async function isHostStopping(options: Abortable): Promise<boolean> {
  return (await readProperty(["SystemState"], options)) === "stopping";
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
