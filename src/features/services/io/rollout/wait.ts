// Waits for the rollouts of a deploy to finish.

import type { ServiceView } from "../../../../api/contract/index.ts";
import { withTicks } from "../../../../lib/io/with-ticks.ts";
import type { RolloutContext } from "./context.ts";
import { RolloutError, ServiceError } from "./errors.ts";
import { type FollowOptions, RolloutWatch } from "./rollout-watch.ts";

/** A failure is printed early only if the wait continues for longer than this. */
const nearEndMs = 3_000;

/**
 * Waits until the rollout of each service has completed or failed, and reports every step to `note`.
 * @throws RolloutError with the failures of all services.
 */
export async function waitForRollout(
  context: RolloutContext,
  names: ReadonlySet<string>,
  options: FollowOptions,
): Promise<readonly ServiceView[]> {
  const left = new Set(names);
  const failures: ServiceError[] = [];
  const untold = new Map<ServiceError, number>();
  const watch = new RolloutWatch(context, left, options);
  const done = new AbortController();
  const signal = AbortSignal.any([context.signal, done.signal]);
  const query = { namespace: options.namespace };
  const stream = context.client.stream("watchServices", { signal, query });
  let newest: readonly ServiceView[] | undefined;
  for await (const all of withTicks(stream, { everyMs: 250, end: () => done.abort() })) {
    newest = all ?? newest;
    // A busy daemon may be slow to send its first view. That says nothing about the services.
    if (newest === undefined) continue;
    const services = newest.filter(({ name }) => left.has(name));
    // The final error repeats these, but it may be a long way off.
    for (const [error, failedAt] of untold) {
      if (context.now() - failedAt < nearEndMs) continue;
      untold.delete(error);
      watch.note(error.service, error.message.replace(/\n.*/s, ""));
    }
    try {
      if (!(await watch.look(services))) continue;
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      failures.push(error);
      left.delete(error.service);
      untold.set(error, context.now());
      if (left.size > 0) continue;
    }
    const failure = together(failures);
    if (failure !== undefined) throw failure;
    return services;
  }
  throw new RolloutError("unreachable", "The daemon is shutting down.");
}

/** Combines errors. The code `failed` takes precedence over the others. */
function together(failures: readonly ServiceError[]): RolloutError | undefined {
  const [first, ...others] = failures;
  if (first === undefined || others.length === 0) return first;
  const code = failures.some((each) => each.code === "failed") ? "failed" : first.code;
  return new RolloutError(code, failures.map(({ message }) => message).join("\n"));
}
