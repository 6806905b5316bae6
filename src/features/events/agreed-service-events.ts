import { counted, type ServiceKey } from "../../lib/index.ts";
import { decodeStoredFailure } from "../../model/reasons/legacy/state.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import { describeDifference } from "../../model/spec/index.ts";
import {
  type ClusterState,
  type JobRun,
  type RevisionRecord,
  replicasOf,
  type Service,
  sameValue,
} from "../../model/state/index.ts";
import type { AgreedStep } from "./agreed-step.ts";
import { type EventDraft, type EventObject, serviceObject, taskObject } from "./event.ts";

/** Derives the events of a committed entry for services, rollouts, job runs and schedules. */
export function serviceEvents({ before, after }: AgreedStep): readonly EventDraft[] {
  if (before.services === after.services) return [];
  const drafts: EventDraft[] = [];
  for (const [key, service] of after.services) {
    const known = before.services.get(key);
    if (known === service) continue;
    const object = serviceObject(key);
    drafts.push(
      ...(known === undefined
        ? [created(object, service)]
        : changed(after, key, { object, known, service })),
      ...runEvents(object, known?.runs ?? [], service.runs ?? []),
    );
  }
  for (const key of before.services.keys()) {
    if (after.services.has(key)) continue;
    const message = `${key} was removed.`;
    drafts.push({ reason: "ServiceRemoved", object: serviceObject(key), message });
  }
  return drafts;
}

function created(object: EventObject, service: Service): EventDraft {
  const { spec, revision } = service;
  const { mode, template } = spec;
  const replicas = "replicas" in mode ? `, ${counted(replicasOf(service), "replica")}` : "";
  const message = `Revision ${revision}: image ${template.image}, mode ${mode.kind}${replicas}.`;
  return { reason: "ServiceCreated", object, revision, message };
}

type Change = {
  readonly object: EventObject;
  readonly known: Service;
  readonly service: Service;
};

function changed(state: ClusterState, key: ServiceKey, change: Change): EventDraft[] {
  const { object, known, service } = change;
  const { revision } = service;
  const drafts: EventDraft[] = [];
  if (revision !== known.revision) drafts.push(newRevision(state, key, change));
  drafts.push(...scalingEvents(change));
  if (known.spec.isStopped !== service.spec.isStopped) {
    drafts.push(
      service.spec.isStopped === true
        ? { reason: "ServiceStopped", object, message: `Start it again with: skein start ${key}` }
        : { reason: "ServiceStarted", object, message: "Its tasks are being scheduled again." },
    );
  }
  drafts.push(...rolloutEvents(state, key, change));
  const wasSuspended = known.spec.schedule?.isSuspended ?? false;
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
  if (drafts.length === 0 && known.spec !== service.spec) {
    const message = differenceOf(known, service);
    if (message !== "") drafts.push({ reason: "ServiceChanged", object, revision, message });
  }
  return drafts;
}

function scalingEvents({ object, known, service }: Change): EventDraft[] {
  const [old, now] = [replicasOf(known), replicasOf(service)];
  if (old === now || [known, service].some(({ spec }) => spec.mode.kind !== "replicated"))
    return [];
  const { revision, scaling } = service;
  const step = `${old} -> ${counted(now, "replica")}.`;
  if (scaling === undefined) return [{ reason: "ServiceScaled", object, revision, message: step }];
  const reason = now === 0 ? "ServiceAsleep" : old === 0 ? "ServiceWoken" : "ServiceScaled";
  return [{ reason, object, revision, message: `${step} ${scaling.reason}` }];
}

function rolloutEvents(
  state: ClusterState,
  key: ServiceKey,
  { object, known, service }: Change,
): EventDraft[] {
  const { revision, rollout, pauseCause, promotedRevision, traffic } = service;
  const about = { object, revision };
  const drafts: EventDraft[] = [];
  if (traffic !== undefined && !sameValue(traffic.revisions, known.traffic?.revisions)) {
    const list = traffic.revisions.map((each) => `revision ${each}`).join(" and ");
    const message = `All requests go to ${list}.`;
    if (known.traffic !== undefined) drafts.push({ reason: "TrafficMoved", ...about, message });
  }
  if (promotedRevision !== undefined && promotedRevision !== known.promotedRevision) {
    const message = `The canary of revision ${promotedRevision} was promoted; the rollout continues.`;
    drafts.push({ reason: "CanaryProven", ...about, message });
  }
  if (rollout === known.rollout && pauseCause === known.pauseCause) return drafts;
  if (rollout === "normal" && known.rollout === "paused" && revision === known.revision) {
    drafts.push({
      reason: "RolloutResumed",
      ...about,
      message: `The rollout of revision ${revision} was resumed.`,
    });
  }
  if (rollout === "paused") drafts.push({ ...about, ...pauseOf(state, key, service) });
  return drafts;
}

function pauseOf(
  state: ClusterState,
  key: ServiceKey,
  { revision, pauseCause }: Service,
): Pick<EventDraft, "reason" | "message" | "failure"> {
  const goOn = `Resume it with: skein rollout resume ${key}`;
  switch (pauseCause) {
    case "canary":
      return {
        reason: "CanaryWaits",
        message: `Revision ${revision} is waiting after its canary. ${goOn}`,
      };
    case "asked":
      return {
        reason: "RolloutHalted",
        message: `The rollout of revision ${revision} was paused. ${goOn}`,
      };
    default: {
      const { why, ...cause } = failuresOf(state, key, revision);
      return {
        reason: "RolloutPaused",
        message: `Revision ${revision} goes no further: ${why}`,
        ...cause,
      };
    }
  }
}

function newRevision(state: ClusterState, key: ServiceKey, change: Change): EventDraft {
  const { object, known, service } = change;
  const { revision } = service;
  const record = service.revisions?.findLast((each) => each.revision === revision);
  const about = { object, revision };
  switch (record?.cause) {
    case "failed": {
      const { why, ...cause } = failuresOf(state, key, known.revision);
      const message = `Revision ${known.revision} failed: ${why} ${broughtBack(record)}`;
      return { reason: "RolledBack", ...about, message, ...cause };
    }
    case "restart": {
      const message = `Revision ${revision} restarts the previous one in new containers.`;
      return { reason: "ServiceRestarted", ...about, message };
    }
    case "rollback":
      return { reason: "RollbackRequested", ...about, message: broughtBack(record) };
    default: {
      const message = `Revision ${revision}: ${differenceOf(known, service)}`;
      return { reason: "ServiceUpdated", ...about, message };
    }
  }
}

function broughtBack({ revision, source }: RevisionRecord): string {
  return `Revision ${revision} is revision ${source ?? revision - 1} again.`;
}

function differenceOf(known: Service, service: Service): string {
  return describeDifference(known.spec, service.spec).join(", ");
}

/** Returns the most recent distinct stop reason among the tasks of a revision. */
function failuresOf(
  state: ClusterState,
  key: ServiceKey,
  revision: number,
): { readonly why: string; readonly failure?: TaskFailure } {
  const reasons = new Map<string, string>();
  for (const task of state.tasks.values()) {
    if (task.service !== key || task.revision !== revision) continue;
    const { stopReason = "" } = task;
    if (stopReason !== "") reasons.set(stopReason, taskObject(state, task).name);
  }
  const [latest] = [...reasons].toReversed();
  if (latest === undefined) return { why: "its new tasks failed." };
  const [stopReason, task] = latest;
  const failure = decodeStoredFailure(stopReason);
  return { why: `${task}: ${stopReason}`, ...(failure && { failure }) };
}

/** Returns events for the runs that started or ended. */
function runEvents(
  object: EventObject,
  before: readonly JobRun[],
  after: readonly JobRun[],
): readonly EventDraft[] {
  if (before === after) return [];
  const known = new Map(before.map((run) => [run.number, run]));
  return after.flatMap((run): EventDraft[] => {
    const was = known.get(run.number);
    if (was?.state === run.state) return [];
    const about = { object, revision: run.revision };
    const began = `Run ${run.number} started (${triggers[run.trigger]}).`;
    const ended = `Run ${run.number}: ${run.message || endTexts[run.state]}`;
    const hasBegun = was === undefined && run.state !== "skipped";
    const reason = endReasons[run.state];
    const failure = decodeStoredFailure(run.message);
    return [
      ...(hasBegun ? [{ reason: "RunStarted", ...about, message: began } as const] : []),
      ...(reason === undefined
        ? []
        : [{ reason, ...about, message: ended, ...(failure && { failure }) }]),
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

const triggers: Readonly<Record<JobRun["trigger"], string>> = {
  deploy: "on deploy",
  schedule: "on schedule",
  manual: "manually",
};

const endTexts: Readonly<Record<JobRun["state"], string>> = {
  active: "in progress.",
  succeeded: "succeeded.",
  failed: "failed.",
  skipped: "the previous run was still active.",
  replaced: "replaced by a newer run.",
};
