import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { writeFileInPlaceSync } from "../../lib/io/atomic-file.ts";
import { NetworkError } from "../../transport/index.ts";

/** Its presence says that this data directory belongs to a node that is no member any more. */
const markerName = "removed";

/** What a daemon ends with whose cluster goes on without it. */
export function removedError(dataDirectory: string, by: string): NetworkError {
  return new NetworkError(
    "not_admitted",
    `This node was removed from its cluster, says ${by}; what it knows is out of date. To rejoin as a new member: move ${dataDirectory} away, then install or start it with --join and a new token.`,
  );
}

/** @throws NetworkError `not_admitted` for the data of a removed node. */
export function refuseRemoved(dataDirectory: string): void {
  const marker = join(dataDirectory, markerName);
  if (existsSync(marker)) throw removedError(dataDirectory, readFileSync(marker, "utf8"));
}

export function isRemoved(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, markerName));
}

export function markRemoved(dataDirectory: string, by: string): void {
  writeFileInPlaceSync(join(dataDirectory, markerName), by);
}
