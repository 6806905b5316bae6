// What all kinds with a pod template have in common.

import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import type { Service } from "../../../model/state/index.ts";
import { currentSpec } from "../../../model/state/objects/object-backup.ts";
import type { ObjectRecord } from "../../../model/state/objects/records.ts";
import type { KubeObject } from "../object.ts";
import { inspectPod } from "../pods/inspect-pod.ts";
import { mergeParts, type Part } from "../pods/pod-context.ts";
import { setPodDefaults } from "../pods/pod-defaults.ts";
import type { Column, Resource, StoredKind, View, WriteContext } from "../resource.ts";
import { formatSelector, type KubeSelector } from "../selectors.ts";
import { compileService, findService, type ServicePlan } from "./compile-service.ts";
import type { ImagePinner } from "./image-pinner.ts";
import { redactWorkload } from "./redact.ts";
import { collectChangeCauses, type WithHistory } from "./revisions.ts";
import { podTemplateOf, replicasOf } from "./workload.ts";

type TemplateHolder = { template?: IPodTemplateSpec };

export type Workload = KubeObject & {
  spec: TemplateHolder & { replicas?: number; jobTemplate?: { spec?: TemplateHolder } };
};

/** Decoding adds an absent `spec`. */
export type WithSpec<T extends { spec?: unknown }> = T & Required<Pick<T, "spec">>;

export type WorkloadKind<T extends Workload> = Omit<
  Resource<T>,
  "version" | "isNamespaced" | "stored"
> & {
  readonly stored: Pick<StoredKind<T>, "nameRule" | "setDefaults" | "prepare" | "validate">;
  plan(object: T, hash: string): ServicePlan;
  record?(object: T, context: WriteContext<T>): ObjectRecord | undefined;
  /** The status, and the fields that native commands can change. `document` has no template. */
  observe(document: T, service: Service, view: View): Part<T>;
};

/** Stores a workload as a document without its pod template, and a service that has it. */
export function workloadResource<T extends Workload>(
  { plan, record, observe, ...kind }: WorkloadKind<T>,
  images: ImagePinner,
): Resource<T> {
  const stored: StoredKind<T> = {
    ...kind.stored,
    hasGeneration: true,
    setDefaults(object) {
      const spec = templateHolderOf(object).template?.spec;
      if (spec !== undefined) setPodDefaults(spec);
      kind.stored.setDefaults?.(object);
    },
    async compile(object, context) {
      const { template = {} } = templateHolderOf(object);
      const path = podSpecPathOf(object);
      const source = { template, path, plan: (hash: string) => plan(object, hash) };
      const service = await compileService(object, source, context, images);
      const current = findService(context.view, context.stored);
      // A service that `skein stop` has stopped shows no replicas, and keeps its count.
      const stopped = current?.spec.isStopped && !object.spec.replicas && currentSpec(current);
      const ownRecord = record?.(object, context);
      return {
        service: stopped ? { ...service, mode: stopped.mode, isStopped: true } : service,
        ...(ownRecord && { record: ownRecord }),
        document: {
          ...withTemplate(object, {}),
          ...(current && collectChangeCauses(context.view, current)),
        },
      };
    },
    inspect(object, context) {
      const { template = {} } = templateHolderOf(object);
      inspectPod(object, template, podSpecPathOf(object), context);
    },
    present({ changeCauses: _causes, ...rest }: T & WithHistory, object, view) {
      const document = rest as T;
      const service = findService(view, object);
      return service
        ? presentWorkload(document, service, observe(document, service, view))
        : document;
    },
    inputs(object, view) {
      const service = findService(view, object);
      return [service, service && JSON.stringify(observe(view.decode<T>(object), service, view))];
    },
  };
  return {
    ...kind,
    version: "v1",
    isNamespaced: true,
    isInAll: true,
    stored,
    redact: redactWorkload,
  };
}

/** Completes a document from its service. */
export function presentWorkload<T extends Workload>(
  document: T,
  service: Service,
  observed: Part<T>,
): T {
  const object = withTemplate(mergeParts(document, [observed]), podTemplateOf(service));
  if (service.spec.mode.kind !== "replicated") return object;
  return { ...object, spec: { ...object.spec, replicas: replicasOf(service) } };
}

function podSpecPathOf({ spec }: Workload): string {
  return `${spec.jobTemplate ? "spec.jobTemplate." : ""}spec.template.spec`;
}

function templateHolderOf({ spec }: Workload): TemplateHolder {
  return spec.jobTemplate?.spec ?? spec;
}

function withTemplate<T extends Workload>(object: T, template: IPodTemplateSpec): T {
  const { spec } = object;
  const holder = { ...templateHolderOf(object), template };
  if (spec.jobTemplate === undefined) return { ...object, spec: holder };
  return { ...object, spec: { ...spec, jobTemplate: { ...spec.jobTemplate, spec: holder } } };
}

function containerColumn(name: string, field: "name" | "image"): Column<Workload> {
  const containersOf = (object: Workload) =>
    templateHolderOf(object).template?.spec?.containers ?? [];
  return {
    name,
    isWide: true,
    cell: (object) =>
      containersOf(object)
        .map((each) => each[field])
        .join(),
  };
}

export const containerColumns = [
  containerColumn("Containers", "name"),
  containerColumn("Images", "image"),
];

export const selectorColumn: Column<{ spec: { selector?: KubeSelector } }> = {
  name: "Selector",
  isWide: true,
  cell: ({ spec }) => formatSelector(spec.selector) || "<none>",
};

export const readyColumn: Column<Workload & { status?: { readyReplicas?: number } }> = {
  name: "Ready",
  cell: ({ spec, status }) => `${status?.readyReplicas ?? 0}/${spec.replicas}`,
};
