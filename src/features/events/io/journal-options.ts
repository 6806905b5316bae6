import type { ExpiryClock } from "../../../lib/expiry-clock.ts";
import type { Clock, Logger, NodeId } from "../../../lib/index.ts";
import type { JournalLimits } from "../index.ts";

export type EventJournalOptions = {
  readonly directory: string;
  readonly self: NodeId;
  readonly clock: Clock;
  readonly expiryClock: ExpiryClock;
  readonly logger: Logger;
  readonly limits?: JournalLimits;
  /** Syncs each batch to disk. Otherwise a power loss can lose the latest events. */
  readonly isDurable?: boolean;
};
