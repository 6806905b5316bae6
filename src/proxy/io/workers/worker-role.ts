import type { Buckets } from "../../../lib/buckets.ts";
import type { IndexedTable } from "../../table/indexed-table.ts";
import type { ConnectionCounts } from "../listeners/connection-limit.ts";
import type { DesiredListener, PortSharer } from "../listeners/listener-set.ts";

/** How a proxy engine coordinates with the other worker threads of its process. */
export interface WorkerRole extends PortSharer {
  /** Undefined if there is only one worker. */
  readonly buckets: Buckets | undefined;
  readonly connectionCounts: ConnectionCounts;
  /** Selects the listeners that this worker opens, and their sharing mode. */
  selectListeners(
    cluster: DesiredListener,
    frontends: readonly DesiredListener[],
  ): readonly DesiredListener[];
  /** Main thread only. Resolves once all other workers have applied the table. */
  applyTable?(table: IndexedTable): Promise<void>;
  sweep?(nowMs: number): void;
}
