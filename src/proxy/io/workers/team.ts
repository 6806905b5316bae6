import type { RouteTable } from "../../route-table.ts";
import type { Buckets } from "../../rules/rate-limiter.ts";
import type { Census } from "../connection-limit.ts";
import type { WantedListener } from "../listener-set.ts";

/** The host that is bound, by the key of each port at which other workers may listen too. */
export type SharedPorts = ReadonlyMap<string, string>;

/** What an engine knows of the other workers of its process. */
export interface Team {
  /** Undefined while there are no others. */
  readonly buckets: Buckets | undefined;
  readonly census: Census;
  /** Which of these this worker listens on, and how. */
  listenersOf(
    cluster: WantedListener,
    entrances: readonly WantedListener[],
  ): readonly WantedListener[];
  /** Of the first worker only. Each resolves when all others have followed. */
  goBy?(table: RouteTable): Promise<void>;
  share?(ports: SharedPorts): Promise<void>;
  sweep?(nowMs: number): void;
}
