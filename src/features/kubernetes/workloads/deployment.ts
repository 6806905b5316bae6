import type { IDeployment } from "kubernetes-models/apps/v1/Deployment";
import { pendingCodes } from "../../../model/reasons/codes.ts";
import { rolloutLimits, toPodUpdate } from "../../../model/spec/pods/pod-update.ts";
import { type Service, serviceKeyOf } from "../../../model/state/index.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { nameOf } from "../object.ts";
import { condition } from "../pods/pod-status.ts";
import type { View } from "../resource.ts";
import { type ServicePlan, toPodCount, withPodLabels } from "./compile-service.ts";
import { composeWorkloads } from "./compose-workloads.ts";
import { activeTasks, countReplicas, omitZeros, readySinceMs } from "./replica-counts.ts";
import { revisionAnnotation } from "./revisions.ts";
import { checkCounts, checkImmutable, checkLongRunning, checkShare } from "./validate-workload.ts";
import {
  dependentOf,
  replicasOf,
  revisionHashOf,
  targetRevisionOf,
  templateHashLabel,
} from "./workload.ts";
import {
  containerColumns,
  readyColumn,
  selectorColumn,
  type WithSpec,
  type WorkloadKind,
} from "./workload-resource.ts";

type Deployment = WithSpec<IDeployment>;

export const deploymentKind: WorkloadKind<Deployment> = {
  group: "apps",
  kind: "Deployment",
  plural: "deployments",
  shortNames: ["deploy"],
  isScalable: true,
  columns: [
    nameColumn,
    readyColumn,
    { name: "Up-to-date", cell: ({ status }) => status?.updatedReplicas ?? 0 },
    { name: "Available", cell: ({ status }) => status?.availableReplicas ?? 0 },
    ageColumn,
    ...containerColumns,
    selectorColumn,
  ],
  stored: {
    // The annotation is derived, so an update that lacks it changes nothing.
    prepare({ metadata = {} }, { previous }) {
      const revision = previous?.metadata?.annotations?.[revisionAnnotation];
      if (revision)
        metadata.annotations = { ...metadata.annotations, [revisionAnnotation]: revision };
    },
    setDefaults,
    validate({ spec }, { findings, previous }) {
      const { progressDeadlineSeconds = 0, minReadySeconds = 0 } = spec;
      checkLongRunning(findings, spec);
      checkStrategy(findings, spec);
      checkCounts(findings, "spec", spec, ["revisionHistoryLimit", "progressDeadlineSeconds"]);
      if (progressDeadlineSeconds <= minReadySeconds)
        findings.invalid(
          "spec.progressDeadlineSeconds",
          progressDeadlineSeconds,
          "use more than minReadySeconds",
        );
      checkImmutable(findings, spec, previous?.spec, ["selector"]);
    },
  },
  plan,
  observe,
  derived: composeWorkloads<Deployment>(
    "Deployment",
    ({ spec: { update } }, selector) => {
      const step = update.parallelism || "100%";
      const [maxSurge, maxUnavailable] = update.order === "start-first" ? [step, 0] : [0, step];
      return {
        selector,
        template: {},
        strategy: { type: "RollingUpdate", rollingUpdate: { maxSurge, maxUnavailable } },
      };
    },
    observe,
    setDefaults,
  ),
};

function setDefaults({ spec }: Deployment): void {
  spec.replicas ??= 1;
  spec.revisionHistoryLimit ??= 10;
  spec.progressDeadlineSeconds ??= 600;
  spec.strategy = { type: "RollingUpdate", ...spec.strategy };
  if (spec.strategy.type === "RollingUpdate")
    spec.strategy.rollingUpdate = {
      maxUnavailable: "25%",
      maxSurge: "25%",
      ...spec.strategy.rollingUpdate,
    };
}

function checkStrategy(findings: Findings, { strategy = {} }: Deployment["spec"]): void {
  const { type, rollingUpdate } = strategy;
  const path = "spec.strategy.rollingUpdate";
  findings.oneOf("spec.strategy", type, ["Recreate", "RollingUpdate"]);
  if (type === "Recreate" && rollingUpdate)
    findings.forbidden(path, "the type Recreate has no such settings. Set it to null");
  if (type !== "RollingUpdate") return;
  const unavailable = checkShare(findings, `${path}.maxUnavailable`, rollingUpdate?.maxUnavailable);
  const surge = checkShare(findings, `${path}.maxSurge`, rollingUpdate?.maxSurge, Infinity);
  if (unavailable === 0 && surge === 0)
    findings.invalid(
      `${path}.maxUnavailable`,
      0,
      "maxSurge is 0 too, so no pod could be replaced. Raise one of them",
    );
}

function plan(deployment: Deployment, hash: string): ServicePlan {
  const { spec } = deployment;
  const { replicas = 1, strategy, minReadySeconds = 0, progressDeadlineSeconds = 0 } = spec;
  const update = toPodUpdate(
    {
      kind: strategy?.type === "Recreate" ? "recreate" : "rolling",
      maxSurge: toPodCount(strategy?.rollingUpdate?.maxSurge),
      maxUnavailable: toPodCount(strategy?.rollingUpdate?.maxUnavailable),
      isPaused: spec.paused || undefined,
      progressDeadlineMs: progressDeadlineSeconds * 1_000,
      historyLimit: spec.revisionHistoryLimit,
    },
    minReadySeconds * 1_000,
  );
  return {
    settings: { mode: { kind: "replicated", replicas }, update },
    naming: { kind: "generated", prefix: `${nameOf(deployment)}-${hash}` },
    template: withPodLabels(spec.template, { [templateHashLabel]: hash }),
  };
}

function observe({ metadata, spec }: Deployment, service: Service, view: View) {
  const counts = countReplicas(view, service);
  const desired = replicasOf(service);
  const isDone = Object.values(counts).every((count) => count === desired);
  const conditions = [
    availability(view, service, counts.availableReplicas),
    progress(view, service, isDone),
  ];
  return {
    metadata: { annotations: { [revisionAnnotation]: `${targetRevisionOf(service)}` } },
    // A native command may have paused or resumed it.
    spec: { paused: service.spec.update.pods?.isPaused ?? (spec.paused ? false : undefined) },
    status: {
      observedGeneration: metadata?.generation,
      ...omitZeros({
        ...counts,
        unavailableReplicas: Math.max(desired, counts.replicas) - counts.availableReplicas,
      }),
      conditions: conditions.map((each) => ({ ...each, lastUpdateTime: each.lastTransitionTime })),
    },
  };
}

function availability(view: View, service: Service, available: number) {
  const desired = replicasOf(service);
  const isRolling = service.spec.update.pods?.kind === "rolling";
  const spare = isRolling ? rolloutLimits(service.spec, desired).maxUnavailable : 0;
  const needed = Math.max(0, desired - spare);
  if (available < needed)
    return {
      ...condition("Available", false, service.updatedAtMs),
      reason: "MinimumReplicasUnavailable",
      message: "Too few pods are available.",
    };
  const readyTimes = activeTasks(view, service).flatMap((task) => readySinceMs(view, task) ?? []);
  const sinceMs = readyTimes.sort((a, b) => a - b)[needed - 1] ?? service.createdAtMs;
  return {
    ...condition("Available", true, sinceMs),
    reason: "MinimumReplicasAvailable",
    message: "Enough pods are available.",
  };
}

/** Clients match the reasons. */
function progress({ pending }: View, service: Service, isDone: boolean) {
  const recorded = service.progress?.revision === service.revision ? service.progress : undefined;
  const { name } = dependentOf(service, "ReplicaSet", revisionHashOf(service));
  const describe = (status: string, reason: string, predicate: string) => ({
    ...condition("Progressing", true, recorded?.atMs ?? service.updatedAtMs),
    status,
    reason,
    message: `The rollout of ${name} ${predicate}.`,
  });
  if (service.pausedAtRevision !== undefined || service.rollout === "paused")
    return describe("Unknown", "DeploymentPaused", "is paused");
  if (isDone || recorded?.state === "complete")
    return describe("True", "NewReplicaSetAvailable", "is complete");
  const unfinished =
    recorded?.state === "stalled"
      ? describe("False", "ProgressDeadlineExceeded", "has made no progress within its deadline")
      : describe("True", "ReplicaSetUpdated", "is in progress");
  // Every role reads this, so it explains the code and quotes no message.
  const [wait] = pending.get(serviceKeyOf(service.spec)) ?? [];
  if (wait === undefined) return unfinished;
  return { ...unfinished, message: `${unfinished.message} ${pendingCodes[wait.reason]}` };
}
