// Reports a release that went back with one alert, about the service that failed.

import { shortCommit } from "../../lib/git-names.ts";
import { elapsedMs, type ServiceKey, serviceKey } from "../../lib/index.ts";
import { isJobMode } from "../../model/spec/index.ts";
import type { ClusterState, Service } from "../../model/state/index.ts";
import { findMembership } from "../../model/state/releases/release.ts";
import type { Release, ReleaseMember } from "../../model/state/releases/release-record.ts";
import {
  findUndoneRelease,
  isRolledBackAlone,
  listUnresolvedReleases,
} from "../../model/state/releases/undone-releases.ts";
import { describeNewerData } from "../../model/state/restore-points/describe.ts";
import { findOldSide } from "../../model/state/restore-points/find-sources.ts";
import { historyAction, logsAction, pastLogsAction, runLogsAction, whyAction } from "./actions.ts";
import { type AlertCandidate, serviceSubject } from "./alert.ts";
import { type AlertContext, type EvaluatedService, toEvaluatedService } from "./context.ts";
import { formatShortList } from "./grammar.ts";
import { describeFailedRun } from "./job-alerts.ts";
import { findRecord } from "./records.ts";
import { describeRevisionFailure, formatPastFailure } from "./revision-failure.ts";

/** An older rollback raises no new alert. */
const rolledBackAlertMs = 86_400_000;

type Text = Pick<AlertCandidate, "cause" | "remedy" | "actions">;

export function detectRolledBack(
  context: AlertContext,
  services: readonly EvaluatedService[],
): readonly AlertCandidate[] {
  const { state, nowMs } = context;
  const alerts: AlertCandidate[] = [];
  const raise = (key: ServiceKey, sinceMs: number, describe: () => Text) => {
    const about = serviceSubject(key, "update_rolled_back");
    if (elapsedMs(sinceMs, nowMs) > rolledBackAlertMs && !findRecord(state, about)) return;
    alerts.push({ ...about, severity: "warning", tasks: 0, sinceMs, ...describe() });
  };
  for (const namespace of state.releases?.keys() ?? []) {
    for (const release of listUnresolvedReleases(state, namespace).toReversed()) {
      const key = serviceKey(namespace, release.failedService ?? "");
      // The alert about its paused update names the release.
      if (findPausedRelease(state, key) === release) continue;
      raise(key, release.endedAtMs ?? release.atMs, () => describeRelease(context, key, release));
    }
  }
  for (const subject of services) {
    const { key, service } = subject;
    if (!isRolledBackAlone(state, service)) continue;
    const { atMs = service.updatedAtMs } = service.revisions?.at(-1) ?? {};
    raise(key, atMs, () => describeRollback(context, subject));
  }
  return alerts;
}

/** The release that went back without a service, which stays paused after its failure. */
export function findPausedRelease(state: ClusterState, key: ServiceKey): Release | undefined {
  const service = state.services.get(key);
  const { release, member } = findMembership(state, key) ?? {};
  const isPaused = service?.pauseCause === "failed" && service.revision === member?.revision;
  const isCause = release?.outcome === "rolled_back" && release.failedService === member?.name;
  return isPaused && isCause ? release : undefined;
}

function describeRelease(context: AlertContext, key: ServiceKey, release: Release): Text {
  const service = context.state.services.get(key);
  const member = release.members.find(({ name }) => name === release.failedService);
  const others = describeOthers(release);
  if (service === undefined || member === undefined) {
    const cause = `It failed, and has been removed since.${others}`;
    return { cause, remedy: "Deploy the project again.", actions: [] };
  }
  const subject = toEvaluatedService(context, key, service);
  const isRestored = findUndoneRelease(context.state, service) === release;
  const text =
    isRestored && !isJobMode(service.spec.mode)
      ? describeRollback(context, subject)
      : describeFailedMember(context, subject, member);
  const remedy = isFromSource(service, release)
    ? "Push a fix or a revert; the same content is retried only on request."
    : text.remedy;
  const { namespace } = service.spec;
  const target = findOldSide(context.state, namespace, release.number)?.number;
  const wayBack = target && describeNewerData(context.state, namespace, target);
  const returned = release.data?.returnedBy ? " Its data went back too." : "";
  const cause = text.cause + others + returned;
  return { ...text, cause, remedy: wayBack ? `${remedy} ${wayBack}` : remedy };
}

function isFromSource({ revisions = [] }: Service, { index }: Release): boolean {
  return revisions.some((record) => record.index === index && record.commit !== undefined);
}

/** Says what became of the other services of a release. Empty, or with a leading space. */
export function describeOthers({ number, commit, members, failedService }: Release): string {
  const others = members.filter(
    ({ name, previous, revision }) => name !== failedService && previous !== revision,
  );
  const { back = [], stayed = [] } = Object.groupBy(others, ({ exception }) =>
    exception === undefined || exception === "changed" ? "back" : "stayed",
  );
  const list = (group: readonly ReleaseMember[]) => formatShortList(group.map(({ name }) => name));
  const title = `Release ${number}${commit === undefined ? "" : ` (commit ${shortCommit(commit)})`}`;
  const undone = back.length > 0 ? ` ${title} went back, with ${list(back)}.` : "";
  if (stayed.length === 0) return undone;
  return `${undone} Not rolled back: ${list(stayed)}.`;
}

function describeRollback(context: AlertContext, subject: EvaluatedService): Text {
  const { key, service } = subject;
  const source = service.revisions?.at(-1)?.source;
  const revision = service.revision - 1;
  const failure = describeRevisionFailure(context, subject, revision);
  const isRestart = service.revisions?.at(-2)?.cause === "restart";
  const before = source === undefined ? "The previous revision" : `Revision ${source}`;
  return {
    cause: `The ${isRestart ? "restart" : `update to revision ${revision}`} was rolled back: ${formatPastFailure(failure)}.`,
    remedy: isRestart
      ? "Fix what prevents new tasks from running, then restart or redeploy."
      : `${before} was restored: fix or revert the change, and redeploy.`,
    actions: [
      whyAction(key),
      ...(failure?.startError === undefined ? [pastLogsAction(key, revision)] : []),
      ...(failure?.actions ?? []),
      ...(isRestart ? [] : [historyAction(key)]),
    ],
  };
}

/** For a job, a new service that was stopped, and one that did not go back and has changed since. */
function describeFailedMember(
  context: AlertContext,
  subject: EvaluatedService,
  { revision, previous, isStopped }: ReleaseMember,
): Text {
  const { key, service } = subject;
  const remedy =
    previous === undefined
      ? `Fix it and deploy again, or remove it: skein rm ${key}`
      : "Fix or revert the change, and deploy again.";
  const run = service.runs?.findLast(
    (each) => each.state === "failed" && each.revision <= revision,
  );
  if (run !== undefined) {
    const { cause, hasOutput } = describeFailedRun(
      context,
      run,
      service.templates.get(run.revision),
    );
    return {
      cause,
      remedy,
      actions: [hasOutput ? runLogsAction(key, run.number) : whyAction(key)],
    };
  }
  const failure = describeRevisionFailure(context, subject, revision);
  const what = isStopped
    ? "The new service was stopped"
    : `The update to revision ${revision} failed`;
  return {
    cause: `${what}: ${formatPastFailure(failure)}.`,
    remedy,
    actions: [whyAction(key), { ...logsAction(key), revision }, ...(failure?.actions ?? [])],
  };
}
