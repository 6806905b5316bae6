// Fingerprints of a source's resources. They leave out what operators and controllers may change.

import { serviceKey } from "../../../lib/index.ts";
import { hashText } from "../../../lib/text-hash.ts";
import { mapValueMounts, type ServiceSpec } from "../../spec/index.ts";
import { type ClusterState, compareText, type Service } from "../cluster-state.ts";
import { findObject, type StoredObject } from "../objects/stored-object.ts";
import { hasFailedToStart, isLeftOut, isRestored } from "../releases/undone-releases.ts";
import { storedValueKey } from "../secrets/stored-values.ts";
import {
  composeKind,
  type Definition,
  type ResourceName,
  toObjectName,
} from "./source-inventory.ts";

/** A workload has both an object and a service. */
export type LiveResource = Pick<Service, "version" | "createdAtMs"> & {
  readonly object?: StoredObject;
  readonly service?: Service | undefined;
  /** The project went back to a release without this service, and has stopped it for that. */
  readonly isLeftOut?: boolean;
  /** A rollback gave the service the spec that it has. */
  readonly isRestored?: boolean;
};

export const restartAnnotation = "kubectl.kubernetes.io/restartedAt";

/** The kinds that are never pruned, and whose later changes are left to their operators. */
export const dataKinds = ["Namespace", "PersistentVolumeClaim", "PersistentVolume"];

/** An object that is being deleted counts as gone. */
export function findLive(
  state: ClusterState,
  namespace: string,
  resource: ResourceName,
): LiveResource | undefined {
  if (resource.kind === composeKind) {
    const service = state.services.get(serviceKey(namespace, resource.name));
    if (service === undefined || service.spec.owner) return undefined;
    const { version, createdAtMs } = service;
    const sides = {
      isLeftOut: isLeftOut(state, service) || hasFailedToStart(state, service),
      isRestored: isRestored(state, service),
    };
    return { service, version, createdAtMs, ...sides };
  }
  const object = findObject(state, toObjectName(resource, namespace));
  if (object === undefined || object.deletedAtMs !== undefined) return undefined;
  const service = object.service && state.services.get(object.service);
  return { object, service, version: object.version, createdAtMs: object.createdAtMs };
}

/** Ignores the order of keys, which codecs do not preserve. */
export function fingerprint(value: unknown): string {
  const text = JSON.stringify(value, (_key, each: unknown) =>
    typeof each === "object" && each !== null && !Array.isArray(each)
      ? Object.fromEntries(Object.entries(each).sort(([a], [b]) => compareText(a, b)))
      : each,
  );
  return hashText(text, 16);
}

/** Ignores restarts, and the rotation of secrets that do not come from the repository. */
export function fingerprintTemplate(spec: ServiceSpec, { values = [] }: Definition): string {
  const source = spec.template.sandbox?.source;
  if (source === undefined) {
    const { template } = mapValueMounts(spec, (use) =>
      values.includes(storedValueKey(use)) ? use : { ...use, version: 0 },
    );
    return fingerprint(template);
  }
  const { metadata, spec: pod } = JSON.parse(source);
  const annotations = { ...metadata?.annotations, [restartAnnotation]: undefined };
  return fingerprint([{ ...metadata, annotations }, pod]);
}

/** Ignores renewals, and who holds a Lease. `apply` stores the result, so it must not change. */
export function fingerprintObject({
  kind,
  labels,
  body,
  record,
  beforeRenewals,
}: StoredObject): string {
  if (dataKinds.includes(kind)) return "";
  if (kind === "Lease") return fingerprint(labels);
  return (
    beforeRenewals?.fingerprint ??
    fingerprint([labels, body, record?.type === "values" && record.content])
  );
}

/** Ignores the replica count, and whether a service is stopped, suspended or paused. */
export function fingerprintSettings({ object, service }: LiveResource): string {
  if (service === undefined) return object ? fingerprintObject(object) : "";
  const { template: _template, isStopped: _isStopped, owner, ...spec } = service.spec;
  return fingerprint({
    ...spec,
    // An upgrade sets this, and must not look like drift that a sync would heal.
    keepsPortsOpen: undefined,
    keeps9200Private: undefined,
    formerRoutes: undefined,
    labels: object?.labels ?? spec.labels,
    mode: { ...spec.mode, replicas: undefined },
    // A workload gets this from its HorizontalPodAutoscaler.
    autoscale: owner ? undefined : spec.autoscale,
    schedule: { ...spec.schedule, isSuspended: undefined },
    batch: { ...spec.batch, isSuspended: undefined },
    update: { ...spec.update, pods: { ...spec.update.pods, isPaused: undefined } },
  });
}
