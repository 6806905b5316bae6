// Waits for the rollouts of a deploy to finish.

import type { ServiceView } from "../../api/contract/index.ts";
import { hasReason } from "../../api/contract/problem.ts";
import { type Abortable, messageOf } from "../../lib/index.ts";
import { withTicks } from "../../lib/io/with-ticks.ts";
import { runsOnlyOnce } from "../../model/spec/pods/run-once.ts";
import type { RolloutContext } from "./context.ts";
import { RolloutError, ServiceError } from "./errors.ts";
import { ProgressReporter } from "./progress-reporter.ts";
import {
  describeData,
  describeReleaseCause,
  describeRollback,
  supersededError,
} from "./release-failures.ts";
import type { EndedRelease } from "./release-watch.ts";
import { type FollowOptions, RolloutWatch } from "./rollout-watch.ts";

/** A failure is printed early only if the wait continues for longer than this. */
const earlyReportDelayMs = 3_000;

/**
 * Waits until the rollout of each service has completed or failed, and reports every step to `note`.
 * If their release goes back, it waits for that too.
 * @throws RolloutError with the failures of all services, or with the one that ended their release.
 */
export async function waitForRollout(
  context: RolloutContext,
  names: ReadonlySet<string>,
  options: FollowOptions,
  progress = new ProgressReporter(context, options.namespace),
): Promise<readonly ServiceView[]> {
  const result = await watchServices(context, names, options, progress);
  if (!("release" in result)) return result;
  throw await explainEnd(context, result, { namespace: options.namespace, progress });
}

type Ending = EndedRelease & { readonly services: readonly ServiceView[] };

/** Returns the ready services, or their release if that ends without success. */
async function watchServices(
  context: RolloutContext,
  names: ReadonlySet<string>,
  options: FollowOptions,
  progress: ProgressReporter,
): Promise<readonly ServiceView[] | Ending> {
  const remaining = new Set(names);
  const expiring = new Set<string>();
  const failures: ServiceError[] = [];
  const unreported = new Map<ServiceError, number>();
  const watch = new RolloutWatch(context, remaining, options, progress);
  const done = new AbortController();
  const signal = AbortSignal.any([context.signal, done.signal]);
  const stream = streamServices(context, options.namespace, { signal });
  let newest: readonly ServiceView[] | undefined;
  for await (const all of withTicks(stream, { everyMs: 250, end: () => done.abort() })) {
    newest = all ?? newest;
    // A busy daemon may be slow to send its first view. That says nothing about the services.
    if (newest === undefined) continue;
    for (const { name } of newest.filter(isAboutToExpire)) {
      if (remaining.delete(name)) expiring.add(name);
    }
    // The final error repeats these, but it may be a long way off.
    for (const [error, failedAt] of unreported) {
      if (context.now() - failedAt < earlyReportDelayMs) continue;
      unreported.delete(error);
      progress.note(error.service, error.message.replace(/\n.*/s, ""));
    }
    try {
      const result = await watch.check(newest);
      if (result === "waiting") continue;
      if (result !== "done") return { ...result, services: newest };
    } catch (error) {
      if (!(error instanceof ServiceError)) throw error;
      failures.push(error);
      remaining.delete(error.service);
      unreported.set(error, context.now());
      if (remaining.size > 0) continue;
    }
    const failure = combineErrors(failures);
    if (failure !== undefined) throw failure;
    return newest.filter(({ name }) => remaining.has(name) || expiring.has(name));
  }
  throw new RolloutError(
    "unreachable",
    "The daemon is shutting down. The accepted change continues. See: skein ls",
  );
}

/** A stream ends with its token. A client that has signed in gets a new token for the next one. */
async function* streamServices(
  { client }: RolloutContext,
  namespace: string,
  { signal }: Abortable,
) {
  for (;;) {
    let wasAccepted = false;
    try {
      for await (const views of client.stream("watchServices", { signal, query: { namespace } })) {
        wasAccepted = true;
        yield views;
      }
      return;
    } catch (error) {
      if (!wasAccepted || !hasReason(error, "token_refused")) throw error;
    }
  }
}

/** Builds the error for a release that did not succeed, once its services have gone back. */
async function explainEnd(
  context: RolloutContext,
  ended: Ending,
  { namespace, progress }: { readonly namespace: string; readonly progress: ProgressReporter },
): Promise<RolloutError> {
  const { release, services } = ended;
  if (release.outcome !== "rolled_back") return supersededError(namespace, ended);
  const cause = await describeReleaseCause(context, release, services);
  const lines = [...cause, describeRollback(namespace, release, services)];
  const reverted = services.filter(({ name, job, release: current }) => {
    const member = release.services.find((each) => each.name === name);
    return job === null && current?.number === release.number && member?.exception === undefined;
  });
  if (reverted.length === 0)
    return new RolloutError("failed", [...lines, ...describeData(release)].join("\n"));
  progress.note(`release ${release.number}`, `${release.failedService} failed; rolling back`);
  const names = new Set(reverted.map(({ name }) => name));
  try {
    await waitForRollout(context, names, { namespace, isUpdate: false }, progress);
  } catch (error) {
    if (context.signal.aborted) {
      context.note(`${lines.join("\n")}\n`);
      throw error;
    }
    lines.push(`The rollback has not completed. ${messageOf(error)}`);
  }
  // A node may have told only meanwhile that the new version has run.
  const { client, signal } = context;
  const releases = await client
    .call("listReleases", { params: { namespace }, signal })
    .catch(() => []);
  const last = releases.find(({ number }) => number === release.number) ?? release;
  return new RolloutError("failed", [...lines, ...describeData(last)].join("\n"));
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
