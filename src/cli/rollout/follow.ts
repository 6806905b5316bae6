import type { ServiceView } from "../../api/contract/index.ts";
import { watchTransfers } from "../output/transfer-watch.ts";
import { afterAccepted } from "../session/accepted.ts";
import { CliError, ServiceError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { withTicks } from "../session/with-ticks.ts";
import { type FollowOptions, RolloutWatch } from "./rollout-watch.ts";

/** A failure is kept for the end where that comes so soon. */
const nearEndMs = 3_000;

/**
 * Follows services until each is as it should be, or cannot be, with a line for every step.
 * @throws CliError `failed` for a roll-out that stopped, or whose tasks do not stay up,
 *   `not_placeable` for one that waits for room, `timed_out` for one that comes no further,
 *   `conflict` when somebody removes the service meanwhile, or updates it to something else,
 *   `no_quorum` when the cluster can decide nothing, `unreachable` when the daemon that is asked
 *   goes away.
 */
export async function followRollout(
  session: Session,
  names: ReadonlySet<string>,
  options: FollowOptions,
): Promise<readonly ServiceView[]> {
  using _transfers = watchTransfers(session, { namespace: options.namespace });
  return await afterAccepted(session.signal, () => untilSettled(session, names, options));
}

async function untilSettled(
  session: Session,
  names: ReadonlySet<string>,
  options: FollowOptions,
): Promise<readonly ServiceView[]> {
  const left = new Set(names);
  const failures: ServiceError[] = [];
  const untold = new Map<ServiceError, number>();
  const watch = new RolloutWatch(session, left, options);
  const done = new AbortController();
  const signal = AbortSignal.any([session.signal, done.signal]);
  const query = { namespace: options.namespace };
  const stream = session.client.stream("watchServices", { signal, query });
  let newest: readonly ServiceView[] = [];
  for await (const all of withTicks(stream, { everyMs: 250, end: () => done.abort() })) {
    newest = all ?? newest;
    const services = newest.filter(({ name }) => left.has(name));
    // All is said again at the end, which may be far.
    for (const [error, failedAt] of untold) {
      if (session.now() - failedAt < nearEndMs) continue;
      untold.delete(error);
      watch.note(error.service, error.message.replace(/\n.*/s, ""));
    }
    try {
      if (!(await watch.look(services))) continue;
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      failures.push(error);
      left.delete(error.service);
      untold.set(error, session.now());
      if (left.size > 0) continue;
    }
    const failure = together(failures);
    if (failure !== undefined) throw failure;
    return services;
  }
  throw new CliError("unreachable", "The daemon that was asked is stopping.");
}

/** What failed weighs more than what only waits. */
function together(failures: readonly ServiceError[]): CliError | undefined {
  const [first, ...others] = failures;
  if (first === undefined || others.length === 0) return first;
  const code = failures.some((each) => each.code === "failed") ? "failed" : first.code;
  return new CliError(code, failures.map(({ message }) => message).join("\n"));
}
