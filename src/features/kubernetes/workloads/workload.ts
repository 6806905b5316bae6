// How a service and its revisions appear as a workload and its pod templates.

import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import { deriveUuid, hashText } from "../../../lib/text-hash.ts";
import type { TaskTemplate } from "../../../model/spec/index.ts";
import { workloadKindOf } from "../../../model/spec/service-queries.ts";
import {
  desiredReplicas,
  type JobRun,
  type Service,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import { identifyRun } from "../../../model/state/objects/pod-identity.ts";
import { findObject } from "../../../model/state/objects/stored-object.ts";
import { escapeName, type KubeObject, type ObjectMeta } from "../object.ts";
import { renderPodTemplate } from "../pods/render-pod.ts";
import type { DerivedGroup, View } from "../resource.ts";
import { formatTime } from "../time.ts";

type ObjectRef = { readonly kind: string; readonly name: string; readonly uid: string };

export const templateHashLabel = "pod-template-hash";
export const revisionHashLabel = "controller-revision-hash";

/** The object that a service was compiled from, or as which a Compose service appears. */
export function workloadOf({ spec, createdAtMs }: Service): ObjectRef {
  if (spec.owner !== undefined) return spec.owner;
  const kind = workloadKindOf(spec);
  const uid = deriveUuid(`${kind}/${serviceKeyOf(spec)}/${createdAtMs}`);
  return { kind, name: escapeName(spec.name), uid };
}

/** The stored document of a service's workload. It lacks the pod template. */
export function findDocument<T extends KubeObject>(view: View, { spec }: Service): T | undefined {
  const stored = spec.owner && findObject(view.state, { ...spec.owner, namespace: spec.namespace });
  return stored && view.decode<T>(stored);
}

/** One group for each service that appears as one of `kinds`, unless `derive` declines. */
export function* groupByWorkload<T>(
  { state }: View,
  kinds: readonly string[],
  derive: (service: Service) => Omit<DerivedGroup<T>, "key"> | undefined,
): Iterable<DerivedGroup<T>> {
  for (const [key, service] of state.services) {
    const group = kinds.includes(workloadKindOf(service.spec)) && derive(service);
    if (group) yield { key, ...group };
  }
}

export function replicasOf(service: Service): number {
  return service.spec.isStopped ? 0 : desiredReplicas(service);
}

/** An object that is derived from a workload, such as a ReplicaSet. */
export function dependentOf(service: Service, kind: string, suffix: string): ObjectRef {
  const { name, uid } = workloadOf(service);
  return { kind, name: `${name.slice(0, 242)}-${suffix}`, uid: deriveUuid(`${uid}/${suffix}`) };
}

export function jobOfRun(service: Service, run: number): ObjectRef {
  return { kind: "Job", ...identifyRun(workloadOf(service), run) };
}

/** The run that a job's pending slots are shown in. Their reasons name none. */
export function pendingRunOf({ runs }: Service): JobRun | undefined {
  return runs?.findLast(({ state }) => state === "active");
}

/** The revision that new pods get. */
export function targetRevisionOf({ pausedAtRevision, revision }: Service): number {
  return pausedAtRevision ?? revision;
}

export function dependentMetadata(
  service: Service,
  { name, uid }: ObjectRef,
  atMs: number,
): ObjectMeta {
  return {
    name,
    namespace: escapeName(service.spec.namespace),
    uid,
    creationTimestamp: formatTime(atMs),
    ownerReferences: [toOwnerReference(workloadOf(service))],
  };
}

export function toOwnerReference({ kind, name, uid }: ObjectRef) {
  const group = kind === "ReplicationController" ? "" : kind.endsWith("Job") ? "batch/" : "apps/";
  return { apiVersion: `${group}v1`, kind, name, uid, controller: true, blockOwnerDeletion: true };
}

const podTemplates = new WeakMap<TaskTemplate, IPodTemplateSpec>();

/** The pod template of one of a service's revisions. It is cached: do not modify it. */
export function podTemplateOf({ spec }: Service, template = spec.template): IPodTemplateSpec {
  return podTemplates.getOrInsertComputed(template, () =>
    template.sandbox
      ? JSON.parse(template.sandbox.source)
      : renderPodTemplate({ ...spec, template }),
  );
}

const hashLength = 10;

/** Names a new template. A hash of its content would let viewers test guesses of hidden values. */
export function newRevisionHash(uid: string, revision: number): string {
  return hashText(`${uid}/${revision}`, hashLength);
}

/** A template keeps its hash when a later revision restores it. */
export function revisionHashOf(service: Service, revision = service.revision): string {
  const { kind, uid } = workloadOf(service);
  const label = kind === "Deployment" ? templateHashLabel : revisionHashLabel;
  const hash = service.templates.get(revision)?.sandbox?.labels[label];
  return hash?.slice(-hashLength) ?? newRevisionHash(uid, revision);
}
