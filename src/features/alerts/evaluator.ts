// Runs all alert detectors over a node's view of the cluster, and tracks when each alert began.

import { elapsedMs, type NodeId, type ServiceKey } from "../../lib/index.ts";
import { compareText, onsetKeys } from "../../model/state/index.ts";
import { awaitsReturn, type Explanations, explainPending } from "../../scheduler/index.ts";
import { detectAddressAlerts } from "./address-alerts.ts";
import {
  type ActiveAlert,
  type AlertCandidate,
  type OpenAlert,
  serviceSubject,
  taskFailureReasons,
} from "./alert.ts";
import { detectBackendAlerts } from "./backend-alerts.ts";
import { detectBackupAlerts } from "./backup-alerts.ts";
import { detectCertificateAlerts } from "./certificate-alerts.ts";
import { detectClassAlerts } from "./class-alerts.ts";
import {
  type AlertContext,
  type AlertInputs,
  type EvaluatedService,
  findOnset,
  toEvaluatedService,
} from "./context.ts";
import { detectFailingUpdateChecks, detectImageAlerts } from "./image-alerts.ts";
import { detectExpiredJobs, detectFailedRun, detectOverdueRun } from "./job-alerts.ts";
import { detectKeyRotationAlerts } from "./key-rotation-alerts.ts";
import { detectNodeAlerts } from "./node-alerts.ts";
import { detectNodeHookAlerts } from "./node-hook-alerts.ts";
import { detectNotificationAlerts } from "./notification-alerts.ts";
import {
  detectIgnoredAllowList,
  detectIgnoredMemoryLimit,
  detectObjectAlerts,
} from "./object-alerts.ts";
import {
  detectDependencyAlerts,
  detectPendingAlerts,
  findVacantSlots,
  isPendingAtLeader,
  mayBePending,
} from "./pending-alerts.ts";
import { detectPolicyAlerts } from "./policy-alerts.ts";
import { detectQuorumAlerts } from "./quorum-alerts.ts";
import { type AlertFindings, describeUnconfirmed, findRecord } from "./records.ts";
import { hasRecovered } from "./recovery.ts";
import { detectRolledBack } from "./release-alerts.ts";
import { detectReplicationAlerts, isCoveredByReplication } from "./replication-alerts.ts";
import { RollbackChecker } from "./rollback.ts";
import { detectServiceAlerts, detectStalledUpdate } from "./service-alerts.ts";
import { detectSettingsAlerts } from "./settings-alerts.ts";
import { detectSourceAlerts } from "./source-alerts.ts";
import { detectSplitVolumes } from "./split-volume-alerts.ts";
import { detectStorageAlerts, isCoveredByDataLoss } from "./storage-alerts.ts";
import { type TaskObservations, TaskObserver } from "./task-observer.ts";
import { detectTokenAlerts } from "./token-alerts.ts";

/**
 * How long scheduler explanations are cached. A state or membership change also invalidates them.
 */
const replanMs = 5_000;
/**
 * After a longer gap between evaluations, a problem cannot be assumed to have lasted throughout.
 */
const maxGapMs = 60_000;
/**
 * A reported start time up to this long after the local detection belongs to the same occurrence.
 */
const lagMs = 5_000;
/** Reasons with an authoritative start time: a later one means another outage or update. */
const exactlyTimedReasons: ReadonlySet<AlertCandidate["reason"]> = new Set([
  "node_lost",
  "update_rolled_back",
]);

/** Like failing tasks, these explain why a service does not run. */
const blockingReasons: ReadonlySet<AlertCandidate["reason"]> = new Set([
  "no_place",
  "dependency",
  "task_paused",
  "data_lost",
  "primary_down",
]);

export type AlertEvaluation = AlertFindings & {
  /** Those detected, and those that await evidence of recovery. Worst first. */
  readonly alerts: readonly ActiveAlert[];
  /** Whether an alert is about to begin or end, even if the inputs stay the same. */
  readonly isWaiting: boolean;
  /** Whether an alert that is not among `alerts` has ended. */
  readonly hasRecovered: (alert: OpenAlert) => boolean;
  readonly taskObservations: TaskObservations;
  /** Per service, the number of slots that have no task and fit on no node. */
  readonly unplaced: ReadonlyMap<ServiceKey, number>;
};

type CachedPlan = {
  readonly cacheKey: readonly unknown[];
  readonly atMs: number;
  readonly untilMs: number;
  readonly explanations: Explanations;
};

/**
 * Derives alerts from its inputs. It keeps only caches, the ids of the active alerts, and
 * first-seen times for problems whose start the inputs do not record.
 */
export class AlertEvaluator {
  #taskObserver = new TaskObserver();
  #rollbackChecker = new RollbackChecker();
  #cachedPlan: CachedPlan | undefined;
  /** Services that may have been pending at the last evaluation. */
  #possiblyPending: ReadonlySet<ServiceKey> = new Set();
  #sinceMs: ReadonlyMap<string, number> = new Map();
  #activeIds: ReadonlySet<string> = new Set();
  #evaluatedAtMs = Number.NEGATIVE_INFINITY;

  /**
   * @param options.isPeriodic another evaluation follows soon, so a task that was just lost gets
   * time to be replaced
   */
  evaluate(inputs: AlertInputs, { isPeriodic = false } = {}): AlertEvaluation {
    const { state, observations, nowMs } = inputs;
    const uptimeMs = nowMs - inputs.startedAtMs;
    const taskObservations = this.#taskObserver.update(state, observations, nowMs, uptimeMs);
    const rollbackTarget = (subject: EvaluatedService) =>
      this.#rollbackChecker.findTarget(inputs, subject);
    const context = { ...inputs, taskObservations, rollbackTarget };
    const services = [...state.services]
      .filter(([, { spec }]) => spec.isStopped !== true)
      .map(([key, service]) => toEvaluatedService(context, key, service));
    const possiblyPending = this.#selectForPlanning(context, services, isPeriodic);
    const explanations = this.#explain(context, possiblyPending);
    const pendingOf = ({ key }: EvaluatedService) => explanations.get(key) ?? [];
    const losses = detectStorageAlerts(context);
    const unschedulable = possiblyPending.flatMap((each) =>
      detectPendingAlerts(
        context,
        each,
        pendingOf(each).filter(
          (slot) =>
            !awaitsReturn(state, slot) &&
            !isCoveredByDataLoss(losses, slot) &&
            !isCoveredByReplication(context, slot),
        ),
      ),
    );
    const active = new Set(this.#promote(unschedulable, context).map(({ id }) => id));
    const alertedVacancies = (each: EvaluatedService) =>
      active.size > 0 && active.has(serviceSubject(each.key, "no_place").id)
        ? findVacantSlots(context, each, pendingOf(each))
        : [];
    const candidates = [
      ...detectQuorumAlerts(context),
      ...state.nodes.values().flatMap((node) => detectNodeAlerts(context, node)),
      ...services.flatMap((each) => detectServiceAlerts(context, each, alertedVacancies(each))),
      ...detectRolledBack(context, services),
      ...services.flatMap((subject) => detectFailedRun(context, subject)),
      ...detectExpiredJobs(context),
      ...detectNotificationAlerts(context),
      ...losses,
      ...services.flatMap((each) => detectSplitVolumes(context, each)),
      ...detectPolicyAlerts(context),
      ...detectObjectAlerts(context),
      ...services.flatMap(detectIgnoredAllowList),
      ...services.flatMap((each) => detectIgnoredMemoryLimit(context, each)),
      ...detectClassAlerts(context),
      ...detectReplicationAlerts(context),
      ...detectImageAlerts(context),
      ...services.flatMap((each) => detectFailingUpdateChecks(context, each)),
      ...detectKeyRotationAlerts(context),
      ...detectNodeHookAlerts(context),
      ...detectTokenAlerts(context),
      ...detectAddressAlerts(context),
      ...detectBackupAlerts(context),
      ...detectSourceAlerts(context),
      ...unschedulable,
      ...detectCertificateAlerts(context),
      ...detectSettingsAlerts(context),
    ];
    // These follow from other problems, so each step is told what has been found.
    const broken = listObjects(this.#settle(candidates, context).alerts.filter(isBroken));
    for (const subject of possiblyPending)
      candidates.push(...detectDependencyAlerts(context, subject, pendingOf(subject), broken));
    candidates.push(...detectEffects(context, services, this.#settle(candidates, context).alerts));
    const settled = this.#settle(candidates, context);
    this.#sinceMs = new Map(candidates.map((each) => [each.id, this.#resolveSince(each, context)]));
    this.#activeIds = new Set(settled.detected.map(({ id }) => id));
    this.#evaluatedAtMs = nowMs;
    const unplaced = new Map(
      possiblyPending.map((each) => [
        each.key,
        findVacantSlots(context, each, pendingOf(each)).length,
      ]),
    );
    return {
      ...settled,
      hasRecovered: (alert) => hasRecovered(context, alert),
      taskObservations,
      unplaced,
    };
  }

  /** Combines what is detected with the recorded alerts that are not known to have ended. */
  #settle(candidates: readonly AlertCandidate[], context: AlertContext) {
    const detected = this.#promote(candidates, context).sort(worstFirst);
    const detectedIds = new Set(detected.map(({ id, recordId = id }) => recordId));
    const undetected = (context.state.alerts ?? []).filter(({ id }) => !detectedIds.has(id));
    const { ended = [], unconfirmed = [] } = Object.groupBy(undetected, (record) =>
      hasRecovered(context, record) ? "ended" : "unconfirmed",
    );
    return {
      alerts: [...detected, ...describeUnconfirmed(unconfirmed, detected)].sort(worstFirst),
      detected,
      ended: ended.map(({ id }) => id),
      isWaiting: unconfirmed.length > 0 || candidates.length > detected.length,
    };
  }

  /** Releases the caches that grow with the cluster. */
  clearCaches(): void {
    this.#taskObserver = new TaskObserver();
    this.#rollbackChecker = new RollbackChecker();
    this.#cachedPlan = undefined;
  }

  /**
   * Selects the services to explain. Planning cost grows with the cluster, and most gaps close
   * unaided.
   */
  #selectForPlanning(
    context: AlertContext,
    services: readonly EvaluatedService[],
    isPeriodic: boolean,
  ): readonly EvaluatedService[] {
    const possiblyPending = services.filter((each) => mayBePending(context, each));
    const before = this.#possiblyPending;
    this.#possiblyPending = new Set(possiblyPending.map(({ key }) => key));
    if (!isPeriodic || !context.log.hasQuorum) return possiblyPending;
    // A recorded alert would look resolved if its service were skipped.
    const alerted = new Set(context.state.alerts?.map(({ namespace }) => namespace));
    return possiblyPending.filter(
      ({ key, service }) =>
        before.has(key) || alerted.has(service.spec.namespace) || isPendingAtLeader(context, key),
    );
  }

  #explain(context: AlertContext, services: readonly EvaluatedService[]): Explanations {
    if (services.length === 0) return new Map();
    const { state, observations, nowMs, startedAtMs } = context;
    const keys = services.map(({ key }) => key);
    const cacheKey = [state, observations.members, observations.reports.size, keys.join()];
    const cached = this.#cachedPlan;
    const isFresh = cached !== undefined && cached.atMs <= nowMs && nowMs < cached.untilMs;
    if (isFresh && cacheKey.every((each, i) => each === cached.cacheKey[i])) {
      return cached.explanations;
    }
    const { explanations, nextWakeMs = Number.POSITIVE_INFINITY } = explainPending({
      state,
      observations,
      now: nowMs,
      leaderSinceMs: startedAtMs,
      silentForMs: measureEngineDowntime(context),
      only: new Set(keys),
    });
    this.#cachedPlan = {
      cacheKey,
      atMs: nowMs,
      untilMs: Math.min(nextWakeMs, nowMs + replanMs),
      explanations,
    };
    return explanations;
  }

  /**
   * Returns the distinct candidates whose delay has passed. An active alert stays until it is
   * resolved.
   */
  #promote(candidates: readonly AlertCandidate[], context: AlertContext): ActiveAlert[] {
    const { state, nowMs } = context;
    const alerts = new Map<string, ActiveAlert>();
    for (const each of candidates) {
      const { delayMs = 0, ...fields } = each;
      const sinceMs = this.#resolveSince(each, context);
      const wasActive = this.#activeIds.has(each.id) && sinceMs <= this.#evaluatedAtMs;
      if (delayMs === 0 || wasActive || findRecord(state, each) || nowMs - sinceMs >= delayMs) {
        alerts.getOrInsert(each.id, { ...fields, sinceMs });
      }
    }
    return [...alerts.values()];
  }

  /**
   * Prefers the recorded and then the first-seen time, because a restart, a new leader or a
   * replacement task resets the reported one.
   */
  #resolveSince(candidate: AlertCandidate, { state, nowMs }: AlertContext): number {
    const { id, reason, sinceMs } = candidate;
    const record = findRecord(state, candidate);
    // Each rollback is another event, with a time that is replicated anyway.
    if (record !== undefined && reason !== "update_rolled_back") return record.sinceMs;
    const isRemembered =
      elapsedMs(this.#evaluatedAtMs, nowMs) <= maxGapMs && !exactlyTimedReasons.has(reason);
    const seenMs = (isRemembered ? this.#sinceMs.get(id) : undefined) ?? nowMs;
    return sinceMs !== undefined && sinceMs <= seenMs + lagMs ? sinceMs : seenMs;
  }
}

/** Detects what users notice of a problem, unless one of the `known` alerts names its cause. */
function detectEffects(
  context: AlertContext,
  services: readonly EvaluatedService[],
  known: readonly ActiveAlert[],
): readonly AlertCandidate[] {
  const causes = known.filter(
    ({ reason }) =>
      reason !== "update_stalled" &&
      (taskFailureReasons.has(reason) || blockingReasons.has(reason)),
  );
  const explained = listObjects(causes);
  const isNews = ({ object }: AlertCandidate) => !explained.has(object);
  const overdue = services.flatMap((subject) => detectOverdueRun(context, subject));
  return [
    ...services.flatMap((subject) => detectStalledUpdate(context, subject)).filter(isNews),
    ...overdue.filter((alert) => isNews(alert) || findRecord(context.state, alert)),
    ...detectBackendAlerts(context, listObjects(causes.filter(isBroken))),
  ];
}

function isBroken({ severity }: ActiveAlert): boolean {
  return severity === "broken";
}

function listObjects(alerts: readonly ActiveAlert[]): ReadonlySet<string> {
  return new Set(alerts.map(({ object }) => object));
}

/** How long each container engine has been unresponsive. The leader measures this separately. */
function measureEngineDowntime(context: AlertContext): ReadonlyMap<NodeId, number> {
  const unresponsive = [...context.observations.reports].filter(
    ([, report]) => report.isEngineSilent,
  );
  return new Map(
    unresponsive.map(([id]) => [
      id,
      context.nowMs - (findOnset(context, id, onsetKeys.engine)?.sinceMs ?? 0),
    ]),
  );
}

/** Within a severity, ids sort as cluster, node, service, which puts likely causes first. */
function worstFirst(a: ActiveAlert, b: ActiveAlert): number {
  return compareText(a.severity, b.severity) || compareText(a.id, b.id);
}
