import type { RouteTable } from "../../route-table.ts";
import type { Buckets } from "../../rules/rate-limiter.ts";
import type { Census } from "../listeners/connection-limit.ts";
import type { PortSharer, WantedListener } from "../listeners/listener-set.ts";

/** What an engine knows of the other workers of its process. */
export interface Team extends PortSharer {
  /** Undefined while there are no others. */
  readonly buckets: Buckets | undefined;
  readonly census: Census;
  /** Which of these this worker listens on, and how. */
  listenersOf(
    cluster: WantedListener,
    entrances: readonly WantedListener[],
  ): readonly WantedListener[];
  /** Of the first worker only. Resolves when all others have followed. */
  goBy?(table: RouteTable): Promise<void>;
  sweep?(nowMs: number): void;
}
