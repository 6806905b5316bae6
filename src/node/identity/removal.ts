import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeFileInPlaceSync } from "../../lib/io/atomic-file.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import { NetworkError } from "../../transport/index.ts";

/** The marker file that keeps a removed node from starting again with its data directory. */
export const removedMarkerName = "removed";

/** The error with which a removed node's daemon exits. */
export function removedError(dataDirectory: string, by: string): NetworkError {
  return new NetworkError(
    "not_admitted",
    `This node was removed from its cluster, according to ${by}, and the state in ${dataDirectory} is out of date. To rejoin as a new member and keep the volumes, run: ${rejoinCommand}`,
  );
}

/** @throws NetworkError `not_admitted` if the directory belongs to a removed node. */
export function assertNotRemoved(dataDirectory: string): void {
  const marker = join(dataDirectory, removedMarkerName);
  if (existsSync(marker)) throw removedError(dataDirectory, readFileSync(marker, "utf8"));
}

export function isRemoved(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, removedMarkerName));
}

export function markRemoved(dataDirectory: string, by: string): void {
  writeFileInPlaceSync(join(dataDirectory, removedMarkerName), by);
}
