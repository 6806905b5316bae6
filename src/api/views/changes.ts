// Describes the effect of a deploy, rollback or scaling request on services.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import { formatFieldChange } from "../../model/reasons/field-change.ts";
import {
  compareSpecs,
  isJobMode,
  type ServiceSpec,
  type SpecDiffOptions,
} from "../../model/spec/index.ts";
import { desiredReplicas, type Service, sameValue, serviceKeyOf } from "../../model/state/index.ts";
import type { Change } from "../contract/common/changes.ts";

type Services = ReadonlyMap<ServiceKey, Service>;

/** Compares a submitted spec with the existing service. */
export function diffService(
  before: Pick<Service, "spec"> | undefined,
  after: ServiceSpec,
  options: SpecDiffOptions = {},
): Change {
  const { namespace, name } = after;
  if (before === undefined) {
    return { namespace, name, action: "create", details: [`image ${after.template.image}`] };
  }
  if (sameValue(before.spec, after)) return { namespace, name, action: "none", details: [] };
  const fields = compareSpecs(before.spec, after, options);
  return { namespace, name, action: "update", details: fields.map(formatFieldChange), fields };
}

/** Describes the rollback at a Raft index, including the revision that it restored. */
export function diffRollback(before: Service, after: Service, index: number): Change {
  const change = diffService(before, after.spec);
  const source = after.revisions?.find((record) => record.index === index)?.source;
  return source === undefined ? change : { ...change, source };
}

/** Compares with the current replica count, which differs from the spec under autoscaling. */
export function diffReplicas(before: Service, desired: number): Change {
  const withReplicas = (replicas: number): ServiceSpec => ({
    ...before.spec,
    mode: { kind: "replicated", replicas },
  });
  return diffService({ spec: withReplicas(desiredReplicas(before)) }, withReplicas(desired));
}

/** Adds the service's revision as of a Raft index, ignoring later changes. */
export function withRevision(
  change: Change,
  at: { readonly services: Services; readonly index: number },
): Change {
  const { revisions = [] } = at.services.get(serviceKey(change.namespace, change.name)) ?? {};
  const record = revisions.findLast(({ index }) => index <= at.index);
  return record === undefined ? change : { ...change, revision: record.revision };
}

/**
 * Lists the other running services in the namespaces of `submitted`. A service keeps running after
 * it is renamed or deleted in its manifest. One-off jobs, such as those of `skein run`, belong to
 * no manifest and are excluded.
 */
export function findOrphanedServices(
  submitted: readonly ServiceSpec[],
  services: Services,
): string[] {
  const namespaces = new Set(submitted.map(({ namespace }) => namespace));
  const keys = new Set(submitted.map(serviceKeyOf));
  return [...services.values()]
    .map(({ spec }) => spec)
    .filter(
      (spec) => !spec.owner && namespaces.has(spec.namespace) && !keys.has(serviceKeyOf(spec)),
    )
    .filter(
      (spec) => spec.isStopped !== true && (spec.schedule !== undefined || !isJobMode(spec.mode)),
    )
    .map(({ namespace, name }) => `${namespace}/${name}`);
}
