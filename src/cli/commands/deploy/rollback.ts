import type { RevisionView, ServiceView } from "../../../api/contract/index.ts";
import { ApiError, hasReason } from "../../../api/contract/problem.ts";
import { messageOf } from "../../../lib/index.ts";
import { awaitedJobsOf } from "../../../model/spec/index.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { withConfirmedRollback } from "../../rollout/confirm-rollback.ts";
import { followRollout } from "../../rollout/follow.ts";
import { findKeptRevision } from "../../rollout/kept-revision.ts";
import { warnOfStorage } from "../../rollout/storage-warnings.ts";
import { CliError } from "../../session/cli-error.ts";
import { confirm, type YesFlag } from "../../session/confirm.ts";
import { resolveService, type Session, show } from "../../session/session.ts";
import { type QueueFlags, toQueueQuery } from "../cluster/queue.ts";

type Options = QueueFlags &
  YesFlag & {
    readonly to?: string;
    readonly data?: true;
    readonly dryRun?: boolean;
    readonly detach?: boolean;
    readonly force?: true;
  };

/** `skein rollback NAME [--to REV]`: returns a service to an earlier revision. */
export async function rollBack(
  session: Session,
  text: string,
  { to, data, dryRun, detach, force, yes, ...flags }: Options,
): Promise<void> {
  if (dryRun || data)
    throw new CliError(
      "usage",
      `${data ? "--data" : "--dry-run"} is only for a project. Leave out the flag or the service.`,
    );
  const service = await resolveService(session, text);
  const { namespace, name, rollout } = service;
  const key = `${namespace}/${name}`;
  if (to !== undefined && !/^[1-9]\d{0,8}$/.test(to))
    throw new CliError("usage", `"${to}" is not a revision. See: skein history ${key}`);
  const params = { namespace, name };
  if (to === undefined && rollout === "rolled_back") return await noteUndone(session, params);
  // The cluster refuses to roll back a hook.
  if (service.spec.hook === undefined) await confirmWaitingDependents(session, service, { yes });
  const { signal } = session;
  const body = { ...(await chooseRevision(session, params, { to, yes })), ...(force && { force }) };
  const query = toQueueQuery(flags);
  const applied = await withConfirmedRollback(session, { yes }, (confirmation) =>
    session.client.call("rollBackService", {
      params,
      query,
      body: { ...body, ...confirmation },
      signal,
    }),
  ).catch(async (error: unknown) => {
    if (to === undefined && error instanceof ApiError && error.code === "not_found")
      await assertNoSettingsChange(session, params);
    if (!hasReason(error, "revision_current")) throw error;
    session.note(`notice: ${messageOf(error)} Nothing is changed.\n`);
  });
  if (applied === undefined) return;
  for (const notice of applied.notices ?? []) session.note(`warning: ${notice}\n`);
  show(session, applied, (changes) => describeChanges(changes, false));
  if (detach) return;
  const { changes } = applied;
  await followRollout(session, new Set([name]), { namespace, isUpdate: true, changes });
  await warnOfStorage(session, service, applied.notices);
}

/** A change of routes, ports or replicas makes no revision, so only the project can go back. */
async function assertNoSettingsChange(
  { client, signal }: Session,
  { namespace, name }: Pick<ServiceView, "namespace" | "name">,
): Promise<void> {
  const releases = await client.call("listReleases", { params: { namespace }, signal });
  const last = releases.find(({ services }) => services.some((each) => each.name === name));
  const member = last?.services.find((each) => each.name === name);
  if (!last || !member?.fields?.length || member.previous !== member.revision) return;
  const target = releases.find((each) => each.number < last.number && each.isRestorable);
  if (target === undefined || target.isCurrent) return;
  throw new CliError(
    "not_found",
    `Release ${last.number} changed only settings of ${namespace}/${name}, such as routes or replicas, which have no revision. To undo that, roll back the whole project: skein rollback --to ${target.number} -n ${namespace}`,
  );
}

/** A script runs `up || rollback`, which must not go back two versions. */
async function noteUndone(
  { client, signal, note }: Session,
  params: Pick<ServiceView, "namespace" | "name">,
): Promise<void> {
  const key = `${params.namespace}/${params.name}`;
  const further = findDefaultRollbackTarget(
    await client.call("serviceHistory", { params, signal }),
  );
  const next =
    further === undefined
      ? `See: skein history ${key}`
      : `To go back further: skein rollback ${key} --to ${further}`;
  note(`notice: the last update of ${key} was already rolled back. Nothing is changed. ${next}\n`);
}

/** Builds the request for the named or previous revision. Asks for confirmation if it is risky. */
async function chooseRevision(
  session: Session,
  params: Pick<ServiceView, "namespace" | "name">,
  { to, yes }: YesFlag & { readonly to: string | undefined },
): Promise<{ readonly revision?: number }> {
  const history = await session.client.call("serviceHistory", { params, signal: session.signal });
  const revision =
    to === undefined ? findDefaultRollbackTarget(history) : findKeptRevision(history, Number(to));
  if (revision === undefined) return {};
  const risk = await assessRollbackRisk(session, params, history, revision);
  if (risk !== undefined) {
    const key = `${params.namespace}/${params.name}`;
    const which = to ?? revision;
    session.note(`warning: revision ${which} of ${key} ${risk}. See: skein history ${key}\n`);
    await confirm(session, { yes, question: "Roll back to it anyway?" });
  }
  return to === undefined ? {} : { revision };
}

/**
 * Asks for confirmation if another rollout waits for this service. That rollout stays blocked by an
 * older job, and by any older service of its own release. Otherwise it continues.
 */
async function confirmWaitingDependents(
  session: Session,
  { namespace, name, release }: ServiceView,
  { yes }: YesFlag,
): Promise<void> {
  const all = await session.client.call("listServices", {
    query: { namespace },
    signal: session.signal,
  });
  const waiting = all.filter(
    ({ spec, running, updated }) =>
      running > 0 && updated === 0 && spec.dependsOn?.some(({ service }) => service === name),
  );
  for (const other of waiting) {
    const key = `${namespace}/${other.name}`;
    const isSameRelease =
      release !== undefined &&
      release.number === other.release?.number &&
      (release.outcome === "active" || release.outcome === "failed");
    let outcome = `continues once the previous ${name} is ready`;
    if (awaitedJobsOf(other.spec).includes(name))
      outcome = `does not start after the previous ${name} has run again`;
    else if (isSameRelease) outcome = `keeps waiting, because it needs the new ${name}`;
    const remedy = isSameRelease
      ? `To roll back their whole release: skein rollback -n ${namespace}`
      : `To roll that back first: skein rollback ${key}`;
    session.note(`warning: the update of ${key} waits for ${name}, and ${outcome}. ${remedy}\n`);
  }
  if (waiting.length > 0) await confirm(session, { yes, question: `Roll back only ${name}?` });
}

/** Longer than the maximum restart backoff of a failing task. */
const lookbackMs = 300_000;

/**
 * Returns the risk as a sentence predicate, if any. The cluster records failed updates; a failed
 * first deployment shows only in events. `history` is newest first.
 */
async function assessRollbackRisk(
  { client, signal }: Session,
  { namespace, name }: Pick<ServiceView, "namespace" | "name">,
  history: readonly RevisionView[],
  revision: number,
): Promise<string | undefined> {
  const at = history.findIndex((each) => each.revision === revision);
  const { status, hasFailed, hasNotRun } = history[at] ?? {};
  if (status !== "kept") return undefined;
  if (hasFailed) return "has failed before";
  if (hasNotRun) return "never ran";
  const until = history[at - 1]?.createdAt;
  if (!until || history.slice(at + 1).some(isKnownGood)) return undefined;
  const since = new Date(Date.parse(until) - lookbackMs).toISOString();
  const reason = "Restarted,StartFailed,Unhealthy,Failed,Healthy,Completed";
  const query = { namespace, object: name, reason, since, until, limit: 100 };
  const { events } = await client.call("listEvents", { query, signal });
  const last = events.findLast((event) => event.revision === revision);
  return last?.type === "Warning" ? "was failing shortly before it was replaced" : undefined;
}

/** Returns the revision that the cluster rolls back to by default. */
function findDefaultRollbackTarget(history: readonly RevisionView[]): number | undefined {
  return history.find((each) => isKnownGood(each) && each.changesBack?.length)?.revision;
}

function isKnownGood({ hasFailed, hasNotRun }: RevisionView): boolean {
  return !hasFailed && !hasNotRun;
}
