import type { Clock } from "../../../lib/index.ts";
import type { AppliedEntry, ClusterState, StoreObserver } from "../../../model/state/index.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import { deriveAuditEvents } from "../index.ts";

/** Writes user commands to the audit journal as this node applies them. */
export class AuditJournalWriter implements StoreObserver {
  readonly journal: EventJournal;
  readonly #clock: Clock;
  /** Called when there is a new gap. */
  onGap: () => void = () => undefined;

  constructor(journal: EventJournal, clock: Clock) {
    this.journal = journal;
    this.#clock = clock;
  }

  applied(entry: AppliedEntry): void {
    // After a restart, the Raft log is replayed from the last snapshot.
    if (entry.after.index <= this.journal.lastIndex) return;
    const timeMs = entry.atMs ?? this.#clock.now();
    if (!this.journal.isExpired(timeMs)) this.journal.record(deriveAuditEvents(entry, { timeMs }));
  }

  restored(_before: ClusterState, after: ClusterState): void {
    this.journal.skipTo(after.index);
    this.onGap();
  }

  snapshotTaken(index: number): void {
    this.journal.mark(index);
  }
}
