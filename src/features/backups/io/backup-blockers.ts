// Says why a batch cannot be backed up now. Any node can tell from the cluster's state.

import { groupForVolume } from "../../../model/state/replication/groups.ts";
import { findReadBlocker } from "../../volumes/io/volume-locks.ts";
import type { Batch } from "../batches.ts";
import type { BackupDeps } from "./backup-deps.ts";

export function findBlocker(
  deps: BackupDeps,
  { node, members, method }: Batch,
): string | undefined {
  return members
    .map(({ volume }) =>
      groupForVolume(deps.state.get(), volume)?.operation?.request.kind === "convert"
        ? "It is being converted."
        : findReadBlocker(deps, { volume, node, stops: method === "stopped" }),
    )
    .find(Boolean);
}
