// Runs a component only while it is needed, so that its code can be loaded on demand.

import { filterChanges, type Watchable } from "./cell.ts";
import type { Clock } from "./clock.ts";
import { startController } from "./controller.ts";
import type { Logger } from "./logger.ts";

type Options = {
  /** For the log, as in `the node hook`. */
  readonly name: string;
  readonly watch: readonly Watchable[];
  /** Called at every change, so it must be cheap. */
  readonly isNeeded: () => boolean;
  /** Retried with backoff if it throws. */
  readonly start: () => Promise<AsyncDisposable>;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Starts the component whenever `isNeeded` becomes true, and disposes of it when that ends. */
export function runWhile({
  name,
  watch,
  isNeeded,
  start,
  clock,
  logger,
}: Options): AsyncDisposable {
  let running: AsyncDisposable | undefined;
  const isOutdated = () => isNeeded() !== (running !== undefined);
  const stop = async () => {
    const stopping = running;
    running = undefined;
    await stopping?.[Symbol.asyncDispose]();
  };
  const resources = new AsyncDisposableStack();
  resources.defer(stop);
  resources.use(
    startController({
      watch: [filterChanges(watch, isOutdated)],
      reconcile: async ({ signal }) => {
        while (isOutdated() && !signal.aborted) {
          if (running) await stop();
          else running = await start();
        }
      },
      retryMaxMs: 60_000,
      failureMessage: `cannot start ${name}`,
      clock,
      logger,
    }),
  );
  return resources;
}
