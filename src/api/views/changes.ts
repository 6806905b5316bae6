import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import { formatFieldChange } from "../../model/reasons/field-change.ts";
import {
  compareSpecs,
  type DifferenceOptions,
  isJobMode,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { keyOf, replicasOf, type Service, sameValue } from "../../model/state/index.ts";
import type { Change } from "../contract/common/changes.ts";

type Services = ReadonlyMap<ServiceKey, Service>;

/** What submitting a service makes of the one that is there. */
export function changeOf(
  before: Pick<Service, "spec"> | undefined,
  after: ServiceSpec,
  options: DifferenceOptions = {},
): Change {
  const { namespace, name } = after;
  if (before === undefined) {
    return { namespace, name, action: "create", details: [`image ${after.template.image}`] };
  }
  if (sameValue(before.spec, after)) return { namespace, name, action: "none", details: [] };
  const fields = compareSpecs(before.spec, after, options);
  return { namespace, name, action: "update", details: fields.map(formatFieldChange), fields };
}

/** Of the roll-back at that index of the log: it says which revision came back. */
export function changeBack(before: Service, after: Service, index: number): Change {
  const change = changeOf(before, after.spec);
  const source = after.revisions?.find((record) => record.index === index)?.source;
  return source === undefined ? change : { ...change, source };
}

/** From those that it has, which are not those of its spec where it scales by itself. */
export function changeOfReplicas(before: Service, wanted: number): Change {
  const having = (replicas: number): ServiceSpec => ({
    ...before.spec,
    mode: { kind: "replicated", replicas },
  });
  return changeOf({ spec: having(replicasOf(before)) }, having(wanted));
}

/** With the revision as of an entry of the log, whatever has come after it since. */
export function withRevision(
  change: Change,
  at: { readonly services: Services; readonly index: number },
): Change {
  const { revisions = [] } = at.services.get(serviceKey(change.namespace, change.name)) ?? {};
  const record = revisions.findLast(({ index }) => index <= at.index);
  return record === undefined ? change : { ...change, revision: record.revision };
}

/**
 * What should run in the namespaces of these services besides them: whoever takes a service out
 * of a file, or renames it, has it running still. A job that runs once, as `skein run` makes
 * them, belongs to no file.
 */
export function othersThan(submitted: readonly ServiceSpec[], services: Services): string[] {
  const namespaces = new Set(submitted.map(({ namespace }) => namespace));
  const keys = new Set(submitted.map(keyOf));
  return [...services.values()]
    .map(({ spec }) => spec)
    .filter((spec) => namespaces.has(spec.namespace) && !keys.has(keyOf(spec)))
    .filter(
      (spec) => spec.isStopped !== true && (spec.schedule !== undefined || !isJobMode(spec.mode)),
    )
    .map(({ namespace, name }) => `${namespace}/${name}`);
}
