// Logs the entries of the Raft log that this node cannot decode, and raises a warning.

import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { ClusterStore } from "../../model/state/index.ts";
import type { NodeContext } from "../context.ts";

/**
 * If all nodes have skipped an entry, there is nothing to repair, so the warning must end by itself.
 * If some have applied it, `watchDigests` keeps warning once it has found the difference.
 */
export const skippedEntryWarningMs = 60 * 60_000;

export function watchSkippedEntries({
  store,
  clock,
  logger,
}: Pick<NodeContext, "clock" | "logger"> & {
  readonly store: Pick<ClusterStore, "skipped">;
}): Disposable & { warnings(): readonly NodeWarning[] } {
  let warnsUntilMs = 0;

  function report(): void {
    const skipped = store.skipped.get();
    if (skipped === undefined) return;
    warnsUntilMs = clock.monotonic() + skippedEntryWarningMs;
    logger.error(skipped, "skipped a Raft log entry that cannot be decoded; see `skein status`");
  }

  function warnings(): readonly NodeWarning[] {
    const skipped = store.skipped.get();
    if (skipped === undefined || clock.monotonic() >= warnsUntilMs) return [];
    const summary = (node = "this node") =>
      `Entry ${skipped.index} of the Raft log cannot be decoded on ${node}, so its change is missing there`;
    const remedy = (node = "this node") =>
      `If all nodes report this entry, none has applied it: repeat the change. Otherwise remove ${node}, and join it again with the version that the others run`;
    return [nodeWarning("entry_skipped", summary, { remedy })];
  }

  // The log is replayed before this watch starts.
  report();
  return { warnings, [Symbol.dispose]: store.skipped.subscribe(report) };
}
