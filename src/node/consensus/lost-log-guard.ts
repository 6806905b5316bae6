// Prevents a node that has lost its Raft log from restarting under its old identity.

import { existsSync } from "node:fs";
import { join } from "node:path";
import { CodedError, type ReadableCell } from "../../lib/index.ts";
import { writeFileInPlaceSync } from "../../lib/io/atomic-file.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import type { LogStorage, RaftStatus } from "../../raft/index.ts";

/** A marker file that shows that this node has had committed entries. */
export const logMarkerName = "log-held";

/**
 * A node that has forgotten its votes and entries could help to undo acknowledged writes.
 * @throws CodedError `corrupt_log` if the log is empty although the marker exists.
 */
export function assertLogNotLost(
  dataDirectory: string,
  storage: Pick<LogStorage, "lastIndex" | "hardState" | "snapshotMeta">,
): void {
  const isEmpty =
    storage.lastIndex() === 0 &&
    storage.hardState().term === 0 &&
    storage.snapshotMeta() === undefined;
  if (!isEmpty || !existsSync(join(dataDirectory, logMarkerName))) return;
  throw new CodedError(
    "corrupt_log",
    `The Raft log in ${dataDirectory} is missing. If its disk is not mounted, mount it. Otherwise rejoin as a new member, which keeps the volumes: ${rejoinCommand}`,
  );
}

/** Writes the marker when the first entry is committed. Returns a function that unsubscribes. */
export function markLogOnFirstCommit(
  dataDirectory: string,
  status: ReadableCell<Pick<RaftStatus, "commitIndex">>,
): () => void {
  const marker = join(dataDirectory, logMarkerName);
  let isMarked = existsSync(marker);
  const check = () => {
    if (isMarked || status.get().commitIndex === 0) return;
    isMarked = true;
    writeFileInPlaceSync(marker, "");
  };
  check();
  return status.subscribe(check);
}
