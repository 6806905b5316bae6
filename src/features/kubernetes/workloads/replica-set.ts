// ReplicaSets, stored or derived from the revisions of a Deployment, and ReplicationControllers.

import type { IReplicaSet } from "kubernetes-models/apps/v1/ReplicaSet";
import type { IReplicationController } from "kubernetes-models/v1/ReplicationController";
import { toPodUpdate } from "../../../model/spec/pods/pod-update.ts";
import type { Service } from "../../../model/state/index.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import { nameOf } from "../object.ts";
import { mergeParts } from "../pods/pod-context.ts";
import type { Column, View } from "../resource.ts";
import { formatSelector } from "../selectors.ts";
import { type ServicePlan, withPodLabels } from "./compile-service.ts";
import { refuseWrites } from "./compose-workloads.ts";
import { countReplicas, omitZeros } from "./replica-counts.ts";
import { listRevisions, type Revision, revisionAnnotation } from "./revisions.ts";
import { checkImmutable, checkLongRunning } from "./validate-workload.ts";
import {
  dependentMetadata,
  dependentOf,
  findDocument,
  groupByWorkload,
  replicasOf,
  targetRevisionOf,
  templateHashLabel,
} from "./workload.ts";
import {
  containerColumns,
  selectorColumn,
  type WithSpec,
  type WorkloadKind,
} from "./workload-resource.ts";

type ReplicaSet = WithSpec<IReplicaSet>;
type ReplicationController = WithSpec<IReplicationController>;

const columns: readonly Column<ReplicaSet | ReplicationController>[] = [
  nameColumn,
  { name: "Desired", cell: ({ spec }) => spec.replicas ?? 0 },
  { name: "Current", cell: ({ status }) => status?.replicas ?? 0 },
  { name: "Ready", cell: ({ status }) => status?.readyReplicas ?? 0 },
  ageColumn,
  ...containerColumns,
];

const shared = { isScalable: true, selectableFields: ["status.replicas"], plan, observe };

export const replicaSetKind: WorkloadKind<ReplicaSet> = {
  ...shared,
  group: "apps",
  kind: "ReplicaSet",
  plural: "replicasets",
  shortNames: ["rs"],
  columns: [...columns, selectorColumn],
  stored: {
    setDefaults({ spec }) {
      spec.replicas ??= 1;
    },
    validate({ spec }, { findings, previous }) {
      checkLongRunning(findings, spec);
      checkImmutable(findings, spec, previous?.spec, ["selector"]);
    },
  },
  derived: {
    ...refuseWrites,
    groups: (view) =>
      groupByWorkload(view, ["Deployment"], (service) => {
        const counts = [...service.templates.keys()].map((each) =>
          countReplicas(view, service, [each]),
        );
        return {
          inputs: [service, findDocument(view, service), ...counts.flatMap(Object.values)],
          build: () =>
            listRevisions(view, service).map((each) => toReplicaSet(view, service, each)),
        };
      }),
  },
};

export const replicationControllerKind: WorkloadKind<ReplicationController> = {
  ...shared,
  group: "",
  kind: "ReplicationController",
  plural: "replicationcontrollers",
  shortNames: ["rc"],
  columns: [
    ...columns,
    { ...selectorColumn, cell: ({ spec }) => formatSelector({ matchLabels: spec.selector ?? {} }) },
  ],
  stored: {
    setDefaults({ metadata = {}, spec }) {
      spec.replicas ??= 1;
      const labels = spec.template?.metadata?.labels;
      if (labels === undefined) return;
      spec.selector ??= { ...labels };
      metadata.labels ??= { ...labels };
    },
    validate({ spec }, { findings }) {
      if (!spec.selector) findings.required("spec.selector");
      if (!spec.template) findings.required("spec.template");
      else if (spec.selector)
        checkLongRunning(findings, { ...spec, selector: { matchLabels: spec.selector } });
    },
  },
};

/** A new template applies only to the pods that are created after it. */
function plan(object: ReplicaSet | ReplicationController): ServicePlan {
  const { replicas = 1, minReadySeconds = 0, template = {} } = object.spec;
  const update = toPodUpdate({ kind: "on-delete" }, minReadySeconds * 1_000);
  return {
    settings: { mode: { kind: "replicated", replicas }, update },
    naming: { kind: "generated", prefix: nameOf(object) },
    template,
  };
}

function observe({ metadata }: ReplicaSet | ReplicationController, service: Service, view: View) {
  return { status: toStatus(countReplicas(view, service), metadata?.generation) };
}

function toStatus(counts: ReturnType<typeof countReplicas>, observedGeneration = 1) {
  const { replicas, readyReplicas, availableReplicas } = counts;
  return {
    replicas,
    ...omitZeros({ fullyLabeledReplicas: replicas, readyReplicas, availableReplicas }),
    observedGeneration,
  };
}

function toReplicaSet(view: View, service: Service, revision: Revision): ReplicaSet {
  const { number, numbers, hash, createdAtMs, annotations } = revision;
  const matchLabels = { [templateHashLabel]: hash };
  const template = withPodLabels(revision.template, matchLabels);
  const labels = template.metadata?.labels ?? {};
  const { selector = { matchLabels: labels } } =
    findDocument<ReplicaSet>(view, service)?.spec ?? {};
  const counts = countReplicas(view, service, numbers);
  // The newest set also wants the pods that have not been created yet.
  const isNewest = number === targetRevisionOf(service);
  const missing = isNewest ? replicasOf(service) - countReplicas(view, service).replicas : 0;
  return {
    apiVersion: "apps/v1",
    kind: "ReplicaSet",
    metadata: {
      ...dependentMetadata(service, dependentOf(service, "ReplicaSet", hash), createdAtMs),
      generation: 1,
      labels,
      annotations: { ...annotations, [revisionAnnotation]: `${number}` },
    },
    spec: {
      replicas: counts.replicas + Math.max(0, missing),
      selector: mergeParts(selector, [{ matchLabels }]),
      template,
    },
    status: toStatus(counts),
  };
}
