// Lists the commands in which a short name may refer to another project than the folder's.

import type { Command } from "commander";
import { commandPath } from "./command-tree.ts";

/**
 * These take the name of a service, volume, secret or config, and leave that object as it is.
 * Any other command stays in the folder's project, so a new command is safe without an entry.
 */
const readOnlyCommands = new Set([
  "ps",
  "inspect",
  "logs",
  "events",
  "audit",
  "top",
  "ui",
  "why",
  "plan",
  "history",
  "backup",
  "rollout status",
  "job runs",
  "volume inspect",
  "volume snapshots",
  "secret inspect",
  "secret history",
  "config-file inspect",
  "config-file history",
]);

export function isReadOnlyCommand(command: Command): boolean {
  return readOnlyCommands.has(commandPath(command).join(" "));
}
