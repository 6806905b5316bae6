import type { IDaemonSet } from "kubernetes-models/apps/v1/DaemonSet";
import { desiredCount } from "../../../api/views/service-views.ts";
import { toPodUpdate } from "../../../model/spec/pods/pod-update.ts";
import { memberStatus, type Service, sameValue } from "../../../model/state/index.ts";
import { isDownStatus } from "../../../model/state/observations.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { nameOf } from "../object.ts";
import type { View, WriteContext } from "../resource.ts";
import { formatSelector } from "../selectors.ts";
import { type ServicePlan, toPodCount, withPodLabels } from "./compile-service.ts";
import { composeWorkloads } from "./compose-workloads.ts";
import { activeTasks, countTasks, omitZeros } from "./replica-counts.ts";
import { checkCounts, checkImmutable, checkLongRunning, checkShare } from "./validate-workload.ts";
import { revisionHashLabel } from "./workload.ts";
import {
  containerColumns,
  selectorColumn,
  type WithSpec,
  type WorkloadKind,
} from "./workload-resource.ts";

type DaemonSet = WithSpec<IDaemonSet>;

const generationAnnotation = "deprecated.daemonset.template.generation";

export const daemonSetKind: WorkloadKind<DaemonSet> = {
  group: "apps",
  kind: "DaemonSet",
  plural: "daemonsets",
  shortNames: ["ds"],
  columns: [
    nameColumn,
    { name: "Desired", cell: ({ status }) => status?.desiredNumberScheduled ?? 0 },
    { name: "Current", cell: ({ status }) => status?.currentNumberScheduled ?? 0 },
    { name: "Ready", cell: ({ status }) => status?.numberReady ?? 0 },
    { name: "Up-to-date", cell: ({ status }) => status?.updatedNumberScheduled ?? 0 },
    { name: "Available", cell: ({ status }) => status?.numberAvailable ?? 0 },
    {
      name: "Node Selector",
      cell: ({ spec }) =>
        formatSelector({ matchLabels: spec.template.spec?.nodeSelector ?? {} }) || "<none>",
    },
    ageColumn,
    ...containerColumns,
    selectorColumn,
  ],
  stored: {
    setDefaults,
    prepare: countTemplateChanges,
    validate({ spec }, { findings, previous }) {
      checkLongRunning(findings, spec);
      checkStrategy(findings, spec);
      checkCounts(findings, "spec", spec, ["revisionHistoryLimit"]);
      checkImmutable(findings, spec, previous?.spec, ["selector"]);
    },
  },
  plan,
  observe,
  derived: composeWorkloads<DaemonSet>(
    "DaemonSet",
    (_service, selector) => ({ selector, template: {} }),
    observe,
    setDefaults,
  ),
};

function setDefaults({ spec }: DaemonSet): void {
  spec.revisionHistoryLimit ??= 10;
  const strategy = { type: "RollingUpdate" as const, ...spec.updateStrategy };
  if (strategy.type === "RollingUpdate")
    strategy.rollingUpdate = { maxUnavailable: 1, maxSurge: 0, ...strategy.rollingUpdate };
  spec.updateStrategy = strategy;
}

function countTemplateChanges(
  { metadata = {}, spec }: DaemonSet,
  { previous }: WriteContext<DaemonSet>,
) {
  const before = Number(previous?.metadata?.annotations?.[generationAnnotation] ?? 0);
  const generation = sameValue(spec.template, previous?.spec.template) ? before : before + 1;
  metadata.annotations = { ...metadata.annotations, [generationAnnotation]: `${generation}` };
}

function checkStrategy(findings: Findings, { updateStrategy = {} }: DaemonSet["spec"]): void {
  const { type, rollingUpdate = {} } = updateStrategy;
  const path = "spec.updateStrategy.rollingUpdate";
  findings.oneOf("spec.updateStrategy", type, ["RollingUpdate", "OnDelete"]);
  if (type !== "RollingUpdate") return;
  const unavailable = checkShare(findings, `${path}.maxUnavailable`, rollingUpdate.maxUnavailable);
  const surge = checkShare(findings, `${path}.maxSurge`, rollingUpdate.maxSurge);
  if (unavailable > 0 && surge > 0)
    findings.invalid(
      `${path}.maxSurge`,
      rollingUpdate.maxSurge,
      "set either this or maxUnavailable to 0",
    );
  if (unavailable === 0 && surge === 0)
    findings.required(`${path}.maxUnavailable`, "raise either this or maxSurge above 0");
}

function plan(set: DaemonSet, hash: string): ServicePlan {
  const { template, updateStrategy, minReadySeconds = 0, revisionHistoryLimit } = set.spec;
  const rolling = updateStrategy?.type === "OnDelete" ? undefined : updateStrategy?.rollingUpdate;
  const update = toPodUpdate(
    {
      kind: rolling ? "rolling" : "on-delete",
      maxSurge: toPodCount(rolling?.maxSurge),
      maxUnavailable: toPodCount(rolling?.maxUnavailable),
      historyLimit: revisionHistoryLimit,
    },
    minReadySeconds * 1_000,
  );
  return {
    settings: { mode: { kind: "global" }, update },
    naming: { kind: "generated", prefix: nameOf(set) },
    template: withPodLabels(template, { [revisionHashLabel]: hash }),
  };
}

function observe({ metadata }: DaemonSet, service: Service, view: View) {
  const desired = desiredCount(view, service);
  // A node counts by its oldest pod, so it is not updated while a surge pod is still starting.
  const newestFirst = activeTasks(view, service)
    .filter(({ nodeId }) => !isDownStatus(memberStatus(view.observations, nodeId)))
    .sort((a, b) => b.revision - a.revision);
  const byNode = new Map(newestFirst.map((task) => [task.nodeId, task]));
  const counts = countTasks(view, service, [...byNode.values()]);
  return {
    status: {
      observedGeneration: metadata?.generation,
      desiredNumberScheduled: desired,
      currentNumberScheduled: Math.min(desired, counts.replicas),
      numberMisscheduled: Math.max(0, counts.replicas - desired),
      numberReady: counts.readyReplicas,
      ...omitZeros({
        updatedNumberScheduled: counts.updatedReplicas,
        numberAvailable: counts.availableReplicas,
        numberUnavailable: desired - counts.availableReplicas,
      }),
    },
  };
}
