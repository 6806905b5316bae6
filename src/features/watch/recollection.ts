// Looks up in the event journal why a revision failed, after its tasks have left the replicated
// state.

import type { Clock } from "../../lib/index.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import type { AlertInputs } from "../alerts/index.ts";
import type { EventsBackend } from "../events/event-handlers.ts";

/** A miss is retried, since the node with the event may have been unreachable. */
const askAgainMs = 30_000;
const maxRemembered = 200;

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
export class Recollection {
  readonly #options: Options;
  readonly #answers = new Map<string, { failure?: TaskFailure; readonly askedAtMs: number }>();
  readonly #asking = new Set<Promise<void>>();

  constructor(options: Options) {
    this.#options = options;
  }

  /** Resolves when the lookups in flight have finished. Undefined if there are none. */
  get answered(): Promise<unknown> | undefined {
    return this.#asking.size === 0 ? undefined : Promise.all(this.#asking);
  }

  readonly recall: AlertInputs["findPastFailure"] = (key, { revision, atMs }) => {
    const { history, clock, onFound, signal } = this.#options;
    const id = `${key} ${revision} ${atMs}`;
    const known = this.#answers.get(id);
    if (known?.failure !== undefined) return known.failure;
    if (known !== undefined && clock.monotonic() - known.askedAtMs < askAgainMs) return undefined;
    const [oldest = ""] = this.#answers.keys();
    if (this.#answers.size >= maxRemembered) this.#answers.delete(oldest);
    const askedAtMs = clock.monotonic();
    this.#answers.set(id, { askedAtMs });
    const reasons = ["Restarted", "StartFailed", "Unhealthy", "Failed"];
    const query = { objects: [key], reasons, types: [], sinceMs: atMs, limit: 50 };
    const asking = history
      .events(query, { signal })
      .then(({ events }) => {
        const last = events.findLast((event) => event.revision === revision);
        if (last?.failure === undefined) return;
        this.#answers.set(id, { askedAtMs, failure: last.failure });
        onFound();
      })
      // The alert is shown without a cause, and the lookup is retried.
      .catch(() => undefined)
      .finally(() => this.#asking.delete(asking));
    this.#asking.add(asking);
    return undefined;
  };
}
