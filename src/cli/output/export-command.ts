import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Session } from "../session/session.ts";

/**
 * Formats the command that exports one node's copy of a volume to a file that does not exist yet.
 */
export function formatExportCommand(
  { workingDirectory }: Session,
  volume: string,
  node: string,
): string {
  let file = `${volume}-of-${node}.tgz`;
  for (let count = 2; existsSync(join(workingDirectory, file)); count += 1)
    file = `${volume}-of-${node}-${count}.tgz`;
  return `skein volume export ${volume} ${file} --node ${node}`;
}
