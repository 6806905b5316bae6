// Looks up in the event journal why a revision failed, after its tasks have left the replicated
// state.

import type { Clock } from "../../lib/index.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { AlertInputs } from "../alerts/index.ts";
import type { EventsBackend } from "../events/event-handlers.ts";

/** A miss is retried, since the node with the event may have been unreachable. */
const retryMs = 30_000;
const maxEntries = 200;

type Options = {
  readonly history: Pick<EventsBackend, "events">;
  readonly clock: Clock;
  readonly onFound: () => void;
  readonly signal: AbortSignal;
};

/**
 * Lookups run in the background: the first returns undefined, and `onFound` fires when there is a
 * result.
 */
export class FailureCauseCache {
  readonly #options: Options;
  readonly #entries = new Map<string, { failure?: TaskFailure; readonly requestedAtMs: number }>();
  readonly #lookups = new Set<Promise<void>>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Resolves when the lookups in flight have finished. Undefined if there are none. */
  get pendingLookups(): Promise<unknown> | undefined {
    return this.#lookups.size === 0 ? undefined : Promise.all(this.#lookups);
  }

  readonly findPastFailure: AlertInputs["findPastFailure"] = (key, { revision, atMs }) => {
    const { history, clock, onFound, signal } = this.#options;
    const id = `${key} ${revision} ${atMs}`;
    const cached = this.#entries.get(id);
    if (cached?.failure !== undefined) return cached.failure;
    if (cached !== undefined && clock.monotonic() - cached.requestedAtMs < retryMs)
      return undefined;
    const [oldest = ""] = this.#entries.keys();
    if (this.#entries.size >= maxEntries) this.#entries.delete(oldest);
    const requestedAtMs = clock.monotonic();
    this.#entries.set(id, { requestedAtMs });
    const reasons = ["Restarted", "StartFailed", "Unhealthy", "Failed"];
    const query = { objects: [key], reasons, types: [], sinceMs: atMs, limit: 50 };
    const lookup = history
      .events(query, { signal })
      .then(({ events }) => {
        const last = events.findLast((event) => event.revision === revision);
        if (last?.failure === undefined) return;
        this.#entries.set(id, { requestedAtMs, failure: last.failure });
        onFound();
      })
      // The alert is shown without a cause, and the lookup is retried.
      .catch(() => undefined)
      .finally(() => this.#lookups.delete(lookup));
    this.#lookups.add(lookup);
    return undefined;
  };
}
