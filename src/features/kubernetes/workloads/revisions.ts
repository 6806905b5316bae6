// The revision history that `kubectl rollout history` and `undo` read.

import type { IControllerRevision } from "kubernetes-models/apps/v1/ControllerRevision";
import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import type { Service } from "../../../model/state/index.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { KubeObject } from "../object.ts";
import type { Resource, View } from "../resource.ts";
import { redactWorkload } from "./redact.ts";
import {
  dependentMetadata,
  dependentOf,
  findDocument,
  groupByWorkload,
  podTemplateOf,
  revisionHashLabel,
  revisionHashOf,
  targetRevisionOf,
} from "./workload.ts";

export const revisionAnnotation = "deployment.kubernetes.io/revision";
export const lastAppliedAnnotation = "kubectl.kubernetes.io/last-applied-configuration";
const changeCauseAnnotation = "kubernetes.io/change-cause";

/** A stored document keeps the change causes of earlier revisions, by their hash. */
export type WithHistory = { changeCauses?: Record<string, string> };

type Document = KubeObject & WithHistory;

export type Revision = {
  /** The revisions with this template, and the newest of them. */
  readonly numbers: readonly number[];
  readonly number: number;
  readonly hash: string;
  readonly createdAtMs: number;
  readonly template: IPodTemplateSpec;
  /** Those of the workload, since `kubectl rollout undo` replaces its annotations by these. */
  readonly annotations: Readonly<Record<string, string>>;
};

/** Lists a service's distinct templates, newest first. */
export function listRevisions(view: View, service: Service): readonly Revision[] {
  const document = findDocument<Document>(view, service);
  const {
    [lastAppliedAnnotation]: _applied,
    [changeCauseAnnotation]: _cause,
    ...annotations
  } = document?.metadata?.annotations ?? {};
  const { changeCauses } = collectChangeCauses(view, service);
  const newestFirst = [...service.templates.keys()]
    .filter((number) => number <= targetRevisionOf(service))
    .sort((a, b) => b - a);
  return [...Map.groupBy(newestFirst, (number) => revisionHashOf(service, number))].map(
    ([hash, numbers]) => {
      const number = Math.max(...numbers);
      const first = service.revisions?.find(({ revision }) => numbers.includes(revision));
      const cause = changeCauses?.[hash];
      return {
        numbers,
        number,
        hash,
        createdAtMs: first?.atMs ?? service.createdAtMs,
        template: podTemplateOf(service, service.templates.get(number)),
        annotations: { ...annotations, ...(cause && { [changeCauseAnnotation]: cause }) },
      };
    },
  );
}

/** The change causes of the kept revisions. That of the current one is the workload's own. */
export function collectChangeCauses(view: View, service: Service): WithHistory {
  const { changeCauses, metadata } = findDocument<Document>(view, service) ?? {};
  const current = metadata?.annotations?.[changeCauseAnnotation];
  const known = { ...changeCauses, [revisionHashOf(service)]: current };
  const kept = [...service.templates.keys()]
    .map((number) => revisionHashOf(service, number))
    .flatMap((hash) => (known[hash] ? [[hash, known[hash]] as const] : []));
  return kept.length === 0 ? {} : { changeCauses: Object.fromEntries(kept) };
}

export const controllerRevisions: Resource<IControllerRevision> = {
  group: "apps",
  version: "v1",
  kind: "ControllerRevision",
  plural: "controllerrevisions",
  isNamespaced: true,
  readOnlyReason: "It is a revision of a StatefulSet or DaemonSet. Change that object instead",
  columns: [
    nameColumn,
    {
      name: "Controller",
      cell: ({ metadata }) =>
        `${metadata?.ownerReferences?.map(({ kind, name }) => `${kind.toLowerCase()}.apps/${name}`)}`,
    },
    { name: "Revision", cell: ({ revision }) => revision },
    ageColumn,
  ],
  derived: {
    groups: (view) =>
      groupByWorkload(view, ["StatefulSet", "DaemonSet"], (service) => ({
        inputs: [service, findDocument(view, service)],
        build: () =>
          listRevisions(view, service).map((each) => toControllerRevision(service, each)),
      })),
  },
  redact: redactWorkload,
};

function toControllerRevision(service: Service, revision: Revision): IControllerRevision {
  const { number, hash, createdAtMs, template, annotations } = revision;
  return {
    apiVersion: "apps/v1",
    kind: "ControllerRevision",
    metadata: {
      ...dependentMetadata(service, dependentOf(service, "ControllerRevision", hash), createdAtMs),
      labels: { ...template.metadata?.labels, [revisionHashLabel]: hash },
      annotations,
    },
    revision: number,
    // The strategic merge patch that restores the template.
    data: { spec: { template: { $patch: "replace", ...template } } },
  };
}
