import { pluralize, type ServiceKey } from "../../lib/index.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import { formatSpecDiff } from "../../model/spec/index.ts";
import {
  type ClusterState,
  desiredReplicas,
  inCreationOrder,
  type JobRun,
  type RevisionRecord,
  type Service,
  sameValue,
  type Task,
  tasksOf,
} from "../../model/state/index.ts";
import { findMembership } from "../../model/state/releases/release.ts";
import { isLeftOut } from "../../model/state/releases/undone-releases.ts";
import { runFailureOf, stopFailureOf } from "../../model/state/stored-reasons.ts";
import { type EventDraft, type EventObject, serviceObject, taskObject } from "./event.ts";
import type { StateTransition } from "./state-transition.ts";

/** Derives the events of a committed entry for services, rollouts, job runs and schedules. */
export function serviceEvents({ before, after }: StateTransition): readonly EventDraft[] {
  return diffMaps(before.services, after.services).flatMap(
    ({ key, before: previous, after: service }): EventDraft[] => {
      const object = serviceObject(key);
      if (service === undefined)
        return [{ reason: "ServiceRemoved", object, message: `${key} was removed.` }];
      return [
        ...(previous === undefined
          ? [createdEvent(object, service)]
          : changeEvents(after, key, { object, previous, service })),
        ...runEvents(object, previous?.runs ?? [], service.runs ?? []),
      ];
    },
  );
}

function createdEvent(object: EventObject, service: Service): EventDraft {
  const { spec, revision } = service;
  const { mode, template } = spec;
  const replicas = "replicas" in mode ? `, ${pluralize(desiredReplicas(service), "replica")}` : "";
  const message = `Revision ${revision}: image ${template.image}, mode ${mode.kind}${replicas}.`;
  return { reason: "ServiceCreated", object, revision, message };
}

type Change = {
  readonly object: EventObject;
  readonly previous: Service;
  readonly service: Service;
};

function changeEvents(state: ClusterState, key: ServiceKey, change: Change): EventDraft[] {
  const { object, previous, service } = change;
  const { revision } = service;
  const drafts: EventDraft[] = [];
  if (revision !== previous.revision) drafts.push(revisionEvent(state, key, change));
  drafts.push(...scalingEvents(change));
  if (previous.spec.isStopped !== service.spec.isStopped) {
    const message = isLeftOut(state, service)
      ? "The project went back to a release without it. The next deploy starts it."
      : `Start it again with: skein start ${key}`;
    drafts.push(
      service.spec.isStopped === true
        ? { reason: "ServiceStopped", object, message }
        : { reason: "ServiceStarted", object, message: "Its tasks are being scheduled again." },
    );
  }
  drafts.push(...rolloutEvents(state, key, change));
  const wasSuspended = previous.spec.schedule?.isSuspended ?? false;
  const isSuspended = service.spec.schedule?.isSuspended ?? false;
  if (service.spec.schedule !== undefined && wasSuspended !== isSuspended) {
    drafts.push(
      isSuspended
        ? { reason: "ScheduleSuspended", object, message: "No runs start until it is resumed." }
        : {
            reason: "ScheduleResumed",
            object,
            message: "Runs that were due while it was suspended are skipped.",
          },
    );
  }
  // Spec changes that no other event covers.
  if (drafts.length === 0 && previous.spec !== service.spec) {
    const message = summarizeSpecChanges(previous, service);
    if (message !== "") drafts.push({ reason: "ServiceChanged", object, revision, message });
  }
  return drafts;
}

function scalingEvents({ object, previous, service }: Change): EventDraft[] {
  const [old, now] = [desiredReplicas(previous), desiredReplicas(service)];
  if (old === now || [previous, service].some(({ spec }) => spec.mode.kind !== "replicated"))
    return [];
  const { revision, scaling } = service;
  const step = `${old} -> ${pluralize(now, "replica")}.`;
  if (scaling === undefined) return [{ reason: "ServiceScaled", object, revision, message: step }];
  const reason = now === 0 ? "ServiceAsleep" : old === 0 ? "ServiceWoken" : "ServiceScaled";
  return [{ reason, object, revision, message: `${step} ${scaling.reason}` }];
}

function rolloutEvents(
  state: ClusterState,
  key: ServiceKey,
  { object, previous, service }: Change,
): EventDraft[] {
  const { revision, rollout, pauseCause, promotedRevision, traffic } = service;
  const subject = { object, revision };
  const drafts: EventDraft[] = [];
  if (traffic !== undefined && !sameValue(traffic.revisions, previous.traffic?.revisions)) {
    const list = traffic.revisions.map((each) => `revision ${each}`).join(" and ");
    const message = `All requests go to ${list}.`;
    if (previous.traffic !== undefined)
      drafts.push({ reason: "TrafficMoved", ...subject, message });
  }
  if (promotedRevision !== undefined && promotedRevision !== previous.promotedRevision) {
    const message = `The canary of revision ${promotedRevision} was promoted; the rollout continues.`;
    drafts.push({ reason: "CanaryProven", ...subject, message });
  }
  if (service.progress?.state === "stalled" && !sameValue(service.progress, previous.progress)) {
    const message = `The rollout of revision ${revision} has passed its progress deadline.`;
    drafts.push({ reason: "RolloutStalled", ...subject, message });
  }
  if (rollout === previous.rollout && pauseCause === previous.pauseCause) return drafts;
  if (rollout === "normal" && previous.rollout === "paused" && revision === previous.revision) {
    drafts.push({
      reason: "RolloutResumed",
      ...subject,
      message: `The rollout of revision ${revision} was resumed.`,
    });
  }
  if (rollout === "paused") drafts.push({ ...subject, ...describePause(state, key, service) });
  return drafts;
}

function describePause(
  state: ClusterState,
  key: ServiceKey,
  { revision, pauseCause }: Service,
): Pick<EventDraft, "reason" | "message" | "failure"> {
  const resumeHint = `Resume it with: skein rollout resume ${key}`;
  switch (pauseCause) {
    case "canary":
      return {
        reason: "CanaryWaits",
        message: `Revision ${revision} is waiting after its canary. ${resumeHint}`,
      };
    case "asked":
      return {
        reason: "RolloutHalted",
        message: `The rollout of revision ${revision} was paused. ${resumeHint}`,
      };
    default: {
      const { why, ...cause } = findLatestFailure(state, key, revision);
      return {
        reason: "RolloutPaused",
        message: `Revision ${revision} goes no further: ${why}`,
        ...cause,
      };
    }
  }
}

function revisionEvent(state: ClusterState, key: ServiceKey, change: Change): EventDraft {
  const { object, previous, service } = change;
  const { revision } = service;
  const record = service.revisions?.findLast((each) => each.revision === revision);
  const subject = { object, revision };
  switch (record?.cause) {
    case "failed": {
      if (record.failedService !== undefined) {
        const message = `${record.failedService} failed. ${formatRestoredRevision(record)}`;
        return { reason: "RolledBackWithRelease", ...subject, message };
      }
      const { why, ...cause } = findLatestFailure(state, key, previous.revision);
      const message = `Revision ${previous.revision} failed: ${why} ${formatRestoredRevision(record)}`;
      return { reason: "RolledBack", ...subject, message, ...cause };
    }
    case "restart": {
      const message = `Revision ${revision} restarts the previous one in new containers.`;
      return { reason: "ServiceRestarted", ...subject, message };
    }
    case "rollback":
      return { reason: "RollbackRequested", ...subject, message: formatRestoredRevision(record) };
    default: {
      const message = `Revision ${revision}: ${summarizeSpecChanges(previous, service)}`;
      return { reason: "ServiceUpdated", ...subject, message };
    }
  }
}

function formatRestoredRevision({ revision, source, skipsRun }: RevisionRecord): string {
  const run = skipsRun ? ", and does not run" : "";
  return `Revision ${revision} is revision ${source ?? revision - 1} again${run}.`;
}

function summarizeSpecChanges(previous: Service, service: Service): string {
  return formatSpecDiff(previous.spec, service.spec).join(", ");
}

/** Returns the most recent distinct stop reason among the tasks of a revision. */
function findLatestFailure(
  state: ClusterState,
  key: ServiceKey,
  revision: number,
): { readonly why: string; readonly failure?: TaskFailure } {
  const tasks = tasksOf(state, key).filter((task) => task.revision === revision);
  // The tasks are gone by the time that their data has returned.
  const hasRun = findMembership(state, key)?.release.data?.hasRun;
  if (tasks.length === 0 && !hasRun) return { why: "no new task was started." };
  const reasons = new Map<string, Task>();
  for (const task of inCreationOrder(state, tasks)) {
    const { stopReason = "" } = task;
    if (stopReason !== "") reasons.set(stopReason, task);
  }
  const [latest] = [...reasons].toReversed();
  if (latest === undefined) return { why: "its new tasks failed." };
  const [stopReason, task] = latest;
  const failure = stopFailureOf(task);
  return { why: `${taskObject(state, task).name}: ${stopReason}`, ...(failure && { failure }) };
}

/** Returns events for the runs that started or ended. */
function runEvents(
  object: EventObject,
  before: readonly JobRun[],
  after: readonly JobRun[],
): readonly EventDraft[] {
  if (before === after) return [];
  const previous = new Map(before.map((run) => [run.number, run]));
  return after.flatMap((run): EventDraft[] => {
    const was = previous.get(run.number);
    if (was?.state === run.state) return [];
    const subject = { object, revision: run.revision };
    const began = `Run ${run.number} started (${triggers[run.trigger]}).`;
    const ended = `Run ${run.number}: ${run.message || endTexts[run.state]}${overlapHints[run.state] ?? ""}`;
    const hasBegun = was === undefined && run.state !== "skipped";
    const reason = endReasons[run.state];
    const failure = runFailureOf(run);
    return [
      ...(hasBegun ? [{ reason: "RunStarted", ...subject, message: began } as const] : []),
      ...(reason === undefined
        ? []
        : [{ reason, ...subject, message: ended, ...(failure && { failure }) }]),
    ];
  });
}

const endReasons: Readonly<Record<JobRun["state"], EventDraft["reason"] | undefined>> = {
  active: undefined,
  succeeded: "RunSucceeded",
  failed: "RunFailed",
  skipped: "RunSkipped",
  replaced: "RunReplaced",
};

const overlapHints: Readonly<Partial<Record<JobRun["state"], string>>> = {
  skipped: " If this recurs, check the job's schedule.",
  replaced: " No action is needed.",
};

const triggers: Readonly<Record<JobRun["trigger"], string>> = {
  deploy: "on deploy",
  schedule: "on schedule",
  manual: "manually",
  node: "for the storage of another node",
};

const endTexts: Readonly<Record<JobRun["state"], string>> = {
  active: "in progress.",
  succeeded: "succeeded.",
  failed: "failed.",
  skipped: "the previous run was still active.",
  replaced: "replaced by a newer run.",
};
