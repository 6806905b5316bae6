// The marker file that keeps a node with a stale disk from starting again, also without its peers.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { CodedError } from "../../../lib/index.ts";
import { writeFileInPlaceSync } from "../../../lib/io/atomic-file.ts";
import { rejoinCommand } from "../../../lib/rejoin-command.ts";

export const staleMarkerName = "stale";

/** The error with which the daemon exits. systemd does not restart it afterwards. */
export function staleDiskError(dataDirectory: string, evidence: string): CodedError<"stale_disk"> {
  return new CodedError(
    "stale_disk",
    `This node stands back, because ${dataDirectory} is older than the cluster's knowledge of it: ${evidence}. The disk is a clone, a VM snapshot or a restored backup. To join as a new member and keep the volumes, run: ${rejoinCommand}`,
  );
}

/** @throws CodedError `stale_disk` */
export function assertNotStale(dataDirectory: string): void {
  if (!isMarkedStale(dataDirectory)) return;
  throw staleDiskError(dataDirectory, readFileSync(join(dataDirectory, staleMarkerName), "utf8"));
}

export function isMarkedStale(dataDirectory: string): boolean {
  return existsSync(join(dataDirectory, staleMarkerName));
}

export function markStale(dataDirectory: string, evidence: string): void {
  writeFileInPlaceSync(join(dataDirectory, staleMarkerName), evidence);
}
