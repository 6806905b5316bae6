import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Session } from "../session/session.ts";

/** The command that saves one machine's copy of a volume here. An export overwrites no file. */
export function saveCommand({ workingDirectory }: Session, volume: string, node: string): string {
  let file = `${volume}-of-${node}.tgz`;
  for (let count = 2; existsSync(join(workingDirectory, file)); count += 1)
    file = `${volume}-of-${node}-${count}.tgz`;
  return `skein volume export ${volume} ${file} --node ${node}`;
}
