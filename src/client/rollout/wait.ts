// Waits for the rollouts of a deploy to finish.

import type { ServiceView } from "../../api/contract/index.ts";
import { withTicks } from "../../lib/io/with-ticks.ts";
import { runsOnlyOnce } from "../../model/spec/pods/run-once.ts";
import type { RolloutContext } from "./context.ts";
import { RolloutError, ServiceError } from "./errors.ts";
import { type FollowOptions, RolloutWatch } from "./rollout-watch.ts";

/** A failure is printed early only if the wait continues for longer than this. */
const earlyReportDelayMs = 3_000;

/**
 * Waits until the rollout of each service has completed or failed, and reports every step to `note`.
 * @throws RolloutError with the failures of all services.
 */
export async function waitForRollout(
  context: RolloutContext,
  names: ReadonlySet<string>,
  options: FollowOptions,
): Promise<readonly ServiceView[]> {
  const remaining = new Set(names);
  const failures: ServiceError[] = [];
  const unreported = new Map<ServiceError, number>();
  const watch = new RolloutWatch(context, remaining, options);
  const done = new AbortController();
  const signal = AbortSignal.any([context.signal, done.signal]);
  const query = { namespace: options.namespace };
  const stream = context.client.stream("watchServices", { signal, query });
  let newest: readonly ServiceView[] | undefined;
  for await (const all of withTicks(stream, { everyMs: 250, end: () => done.abort() })) {
    newest = all ?? newest;
    // A busy daemon may be slow to send its first view. That says nothing about the services.
    if (newest === undefined) continue;
    const services = newest.filter(({ name }) => remaining.has(name));
    for (const { name } of services.filter(isAboutToExpire)) remaining.delete(name);
    // The final error repeats these, but it may be a long way off.
    for (const [error, failedAt] of unreported) {
      if (context.now() - failedAt < earlyReportDelayMs) continue;
      unreported.delete(error);
      watch.note(error.service, error.message.replace(/\n.*/s, ""));
    }
    try {
      if (!(await watch.check(services))) continue;
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      failures.push(error);
      remaining.delete(error.service);
      unreported.set(error, context.now());
      if (remaining.size > 0) continue;
    }
    const failure = combineErrors(failures);
    if (failure !== undefined) throw failure;
    return services;
  }
  throw new RolloutError(
    "unreachable",
    "The daemon is shutting down. The accepted change continues. See: skein ls",
  );
}

/** Whether it is a Job that has succeeded and will delete itself, which is no conflict. */
function isAboutToExpire({ spec, job }: ServiceView): boolean {
  return (
    runsOnlyOnce(spec) && spec.batch?.ttlMs !== undefined && job?.runs.at(-1)?.state === "succeeded"
  );
}

/** Combines errors. The code `failed` takes precedence over the others. */
function combineErrors(failures: readonly ServiceError[]): RolloutError | undefined {
  const [first, ...others] = failures;
  if (first === undefined || others.length === 0) return first;
  const code = failures.some((each) => each.code === "failed") ? "failed" : first.code;
  return new RolloutError(code, failures.map(({ message }) => message).join("\n"));
}
