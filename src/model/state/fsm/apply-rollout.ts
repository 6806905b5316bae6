import type { ServiceKey } from "../../../lib/index.ts";
import { withEntry } from "../../../lib/persistent-map.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { activeRolloutSpec, type ClusterState, type Service } from "../cluster-state.ts";
import { areRevisionsEquivalent } from "../revision-equivalence.ts";
import { desiredReplicas } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import { addRevision, setRevisionFailed, templatesBefore } from "./apply-rollback.ts";
import { applySpec } from "./apply-services.ts";
import type { RolloutChange } from "./command.ts";
import { checkExpectedVersion } from "./expected-versions.ts";

/** Applies the scheduler's decision to pause, roll back or continue a rollout. */
export function applyRolloutChange(
  service: Service,
  change: RolloutChange,
  index: number,
): Service {
  if (change.progress !== undefined) {
    const { revision } = service;
    const progress = { revision, state: change.progress, atMs: change.atMs ?? 0 };
    const isComplete = progress.state === "complete";
    return { ...service, progress, ...(isComplete && { completedRevision: revision }) };
  }
  if (change.state === "rolled_back") return rollBackFailedRevision(service, change, index);
  const { pauseCause: _before, ...before } = service;
  const rest =
    change.promoted === undefined ? before : { ...before, promotedRevision: change.promoted };
  if (change.state === "normal" && service.pauseCause === "failed") return resume(service, index);
  if (change.state === "normal") {
    const { forgivenRestarts = rest.forgivenRestarts } = change;
    const forgiven = forgivenRestarts === undefined ? {} : { forgivenRestarts };
    return { ...rest, ...forgiven, rollout: "normal" };
  }
  const pauseCause = change.cause ?? "failed";
  return { ...setRevisionFailed(rest, pauseCause === "failed"), rollout: "paused", pauseCause };
}

/** Restores the last revision that did not fail as a new revision. Pauses if there is none. */
function rollBackFailedRevision(service: Service, { atMs }: RolloutChange, index: number): Service {
  const failed = setRevisionFailed(service, true);
  const [before] = templatesBefore(failed);
  if (before === undefined) return { ...failed, rollout: "paused", pauseCause: "failed" };
  const [source, template] = before;
  const time = atMs === undefined ? {} : { atMs };
  const next = addRevision(failed, template, { index, ...time, cause: "failed", source });
  return { ...next, rollout: "rolled_back" };
}

/** Continues a rollout, whose failures so far no longer count. */
export function resume(service: Service, index: number): Service {
  const { pauseCause: _cause, forgivenRestarts: _forgiven, ...rest } = service;
  return { ...setRevisionFailed(rest, false), rollout: "normal", resumedAtIndex: index };
}

/** Pauses or resumes a rollout at a user's request. */
export function controlRollout(
  state: ClusterState,
  { service: key, action, nowMs, expected }: CommandOf<"steer_rollout">,
): ApplyResult {
  const service = state.services.get(key);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${key} not found. See: skein ls`);
  const conflict = checkExpectedVersion(state, key, expected);
  if (conflict !== undefined) return rejected(state, "conflict", conflict);
  if (service.spec.owner !== undefined)
    return controlWorkload(state, service, { service: key, action, nowMs });
  const isPaused = service.rollout === "paused";
  if (action === "pause" && isPaused) {
    return rejected(
      state,
      "conflict",
      `The rollout of ${key} is already paused. Resume it or roll it back.`,
    );
  }
  if (action === "pause" && !isRollingOut(state, key, service)) {
    return rejected(
      state,
      "conflict",
      `No rollout of ${key} is in progress, so there is nothing to pause. See: skein ls`,
    );
  }
  const awaitsPromotion = service.pauseCause === "canary" || (!isPaused && hasCanary(service));
  if (action === "resume" && !isPaused && !awaitsPromotion) {
    return rejected(
      state,
      "conflict",
      `The rollout of ${key} is not paused, so there is nothing to resume. See: skein ls`,
    );
  }
  const { forgivenRestarts: _forgiven, ...rest } = service;
  const changed = { ...rest, version: state.index, updatedAtMs: nowMs };
  const next: Service =
    action === "pause"
      ? { ...changed, rollout: "paused", pauseCause: "asked" }
      : {
          ...resume(changed, state.index),
          ...(awaitsPromotion ? { promotedRevision: service.revision } : {}),
        };
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/** A Deployment's pause is a part of its spec, so it also holds back later revisions. */
function controlWorkload(
  state: ClusterState,
  service: Service,
  { service: key, action, nowMs }: Omit<CommandOf<"steer_rollout">, "kind">,
): ApplyResult {
  const { owner, update } = service.spec;
  if (owner?.kind !== "Deployment" || update.pods === undefined)
    return rejected(
      state,
      "conflict",
      `${key} is a ${owner?.kind}, and only a Deployment has a pause. Change its manifest instead.`,
    );
  const { isPaused: _before, ...rest } = update.pods;
  const spec: Service["spec"] = {
    ...service.spec,
    mode: service.scaling
      ? { kind: "replicated", replicas: desiredReplicas(service) }
      : service.spec.mode,
    update: { ...update, pods: action === "pause" ? { ...rest, isPaused: true } : rest },
  };
  const next = applySpec(service, spec, { state, nowMs });
  return accepted({ ...state, services: withEntry(state.services, key, next) });
}

/** Whether an outdated task exists. One is kept until the new tasks have proven to serve. */
function isRollingOut(state: ClusterState, key: ServiceKey, service: Service): boolean {
  return tasksOf(state, key).some(
    (task) => !areRevisionsEquivalent(service, task.revision, service.revision),
  );
}

function hasCanary(service: Service): boolean {
  return (
    activeRolloutSpec(service).strategy?.kind === "canary" &&
    service.promotedRevision !== service.revision
  );
}
