import type { IStatefulSet } from "kubernetes-models/apps/v1/StatefulSet";
import { toPodUpdate } from "../../../model/spec/pods/pod-update.ts";
import type { Service } from "../../../model/state/index.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import { checkName } from "../names.ts";
import { nameOf } from "../object.ts";
import { mergeParts } from "../pods/pod-context.ts";
import type { View, WriteContext } from "../resource.ts";
import { compileClaimTemplates, setClaimDefaults } from "../storage/claim-templates.ts";
import { type ServicePlan, withPodLabels } from "./compile-service.ts";
import { countReplicas, omitZeros } from "./replica-counts.ts";
import { checkCounts, checkLongRunning, findChangedFields } from "./validate-workload.ts";
import { dependentOf, replicasOf, revisionHashLabel, revisionHashOf } from "./workload.ts";
import {
  containerColumns,
  readyColumn,
  type WithSpec,
  type WorkloadKind,
} from "./workload-resource.ts";

type StatefulSet = WithSpec<IStatefulSet>;
type Spec = StatefulSet["spec"];

const immutableFields = ["selector", "serviceName", "podManagementPolicy", "volumeClaimTemplates"];

export const statefulSetKind: WorkloadKind<StatefulSet> = {
  group: "apps",
  kind: "StatefulSet",
  plural: "statefulsets",
  shortNames: ["sts"],
  isScalable: true,
  columns: [nameColumn, readyColumn, ageColumn, ...containerColumns],
  stored: { nameRule: "dnsLabel", setDefaults, validate },
  plan,
  record: compileClaimTemplates,
  observe,
};

function setDefaults({ spec }: StatefulSet): void {
  setClaimDefaults(spec);
  spec.replicas ??= 1;
  spec.revisionHistoryLimit ??= 10;
  spec.podManagementPolicy ??= "OrderedReady";
  if (!spec.updateStrategy?.type)
    spec.updateStrategy = { rollingUpdate: {}, ...spec.updateStrategy, type: "RollingUpdate" };
  const { type, rollingUpdate } = spec.updateStrategy;
  if (type === "RollingUpdate" && rollingUpdate) rollingUpdate.partition ??= 0;
}

function validate({ spec }: StatefulSet, { findings, previous }: WriteContext<StatefulSet>): void {
  const { podManagementPolicy, serviceName } = spec;
  if (podManagementPolicy !== "OrderedReady" && podManagementPolicy !== "Parallel")
    findings.invalid(
      "spec.podManagementPolicy",
      podManagementPolicy,
      "use OrderedReady or Parallel",
    );
  checkStrategy(findings, spec);
  for (const [when, policy] of Object.entries(spec.persistentVolumeClaimRetentionPolicy ?? {}))
    findings.oneOf(`spec.persistentVolumeClaimRetentionPolicy.${when}`, policy, [
      "Retain",
      "Delete",
    ]);
  checkCounts(findings, "spec.ordinals", spec.ordinals, ["start"]);
  if (serviceName) checkName(findings, "spec.serviceName", serviceName, "dnsLabel");
  checkLongRunning(findings, { ...spec, template: withClaimVolumes(spec) });
  const changed = findChangedFields(spec, previous?.spec).filter((each) =>
    immutableFields.includes(each),
  );
  if (changed.length > 0)
    findings.forbidden(
      "spec",
      `${changed.join(" and ")} cannot change. Delete the StatefulSet and create it again`,
    );
}

function checkStrategy(findings: Findings, { updateStrategy = {} }: Spec): void {
  const { type, rollingUpdate } = updateStrategy;
  const path = "spec.updateStrategy";
  if (type === "RollingUpdate")
    checkCounts(findings, `${path}.rollingUpdate`, rollingUpdate, ["partition"]);
  else if (type !== "OnDelete")
    findings.invalid(path, updateStrategy, "use the type RollingUpdate or OnDelete");
  else if (rollingUpdate)
    findings.invalid(
      `${path}.rollingUpdate`,
      rollingUpdate,
      "the type OnDelete has no such settings. Set it to null",
    );
}

/** The template with a volume for each claim template, which replaces one of the same name. */
export function withClaimVolumes(
  { template, volumeClaimTemplates = [] }: Pick<Spec, "template" | "volumeClaimTemplates">,
  podName = "",
): Spec["template"] {
  if (template.spec === undefined || volumeClaimTemplates.length === 0) return template;
  const names = new Set(volumeClaimTemplates.map(({ metadata }) => metadata?.name ?? ""));
  const volumes = [
    ...(template.spec.volumes ?? []).filter(({ name }) => !names.has(name)),
    ...names
      .values()
      .map((name) => ({ name, persistentVolumeClaim: { claimName: `${name}-${podName}` } })),
  ];
  return { ...template, spec: { ...template.spec, volumes } };
}

function plan(set: StatefulSet, hash: string): ServicePlan {
  const { spec } = set;
  const { replicas = 1, minReadySeconds = 0, revisionHistoryLimit = 0, updateStrategy } = spec;
  const update = toPodUpdate(
    {
      kind: updateStrategy?.type === "OnDelete" ? "on-delete" : "rolling",
      partition: updateStrategy?.rollingUpdate?.partition,
      isOrdered: spec.podManagementPolicy === "OrderedReady" || undefined,
      historyLimit: Math.max(0, revisionHistoryLimit),
    },
    minReadySeconds * 1_000,
  );
  // Each pod's host name is its own name, under the set's Service.
  const template = mergeParts(spec.template, [
    { spec: { hostname: "", subdomain: spec.serviceName } },
  ]);
  return {
    settings: { mode: { kind: "replicated", replicas }, update },
    naming: { kind: "ordinal", prefix: nameOf(set), first: spec.ordinals?.start ?? 0 },
    template: withPodLabels(template, {
      [revisionHashLabel]: `${nameOf(set).slice(0, 52)}-${hash}`,
    }),
  };
}

function observe({ metadata }: StatefulSet, service: Service, view: View) {
  const counts = countReplicas(view, service);
  const { replicas, availableReplicas, ...optional } = counts;
  const nameRevision = (number: number) =>
    dependentOf(service, "ControllerRevision", revisionHashOf(service, number)).name;
  const isDone = Object.values(counts).every((count) => count === replicasOf(service));
  const currentRevision = nameRevision(
    isDone ? service.revision : (service.completedRevision ?? 1),
  );
  const current = [...service.templates.keys()].filter(
    (each) => nameRevision(each) === currentRevision,
  );
  return {
    status: {
      observedGeneration: metadata?.generation,
      replicas,
      ...omitZeros({
        ...optional,
        currentReplicas: countReplicas(view, service, current).replicas,
      }),
      currentRevision,
      updateRevision: nameRevision(service.revision),
      collisionCount: 0,
      availableReplicas,
    },
  };
}
