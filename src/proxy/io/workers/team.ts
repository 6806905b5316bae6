import type { RouteTable } from "../../route-table.ts";
import type { Buckets } from "../../rules/rate-limiter.ts";
import type { Census } from "../listeners/connection-limit.ts";
import type { PortSharer, WantedListener } from "../listeners/listener-set.ts";

/** How a proxy engine coordinates with the other worker threads of its process. */
export interface Team extends PortSharer {
  /** Undefined if there is only one worker. */
  readonly buckets: Buckets | undefined;
  readonly census: Census;
  /** Selects the listeners that this worker opens, and their sharing mode. */
  listenersOf(
    cluster: WantedListener,
    entrances: readonly WantedListener[],
  ): readonly WantedListener[];
  /** Main thread only. Resolves once all other workers have applied the table. */
  goBy?(table: RouteTable): Promise<void>;
  sweep?(nowMs: number): void;
}
