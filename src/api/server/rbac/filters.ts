import { storedValueKinds } from "../../../model/spec/storage/stored-value-spec.ts";
import type { AuditRecordView } from "../../contract/observability/audit.ts";
import type { Scope } from "./scope.ts";

/**
 * Building blocks for the `filter` of a route's permission, which removes from a response what a
 * non-admin token may not see.
 */

export function filterByNamespace<Row extends { readonly namespace: string }>(
  rows: readonly Row[],
  scope: Scope,
): Row[] {
  return rows.filter(({ namespace }) => scope.has(namespace));
}

export function filterServiceKeys(keys: readonly string[], scope: Scope): string[] {
  return keys.filter((key) => scope.hasKey(key));
}

export function filterByService<Row extends { readonly service: string }>(
  rows: readonly Row[],
  scope: Scope,
): Row[] {
  return rows.filter(({ service }) => scope.hasKey(service));
}

export function isOwnHost(host: string, scope: Scope): boolean {
  return (
    scope.isWholeCluster ||
    scope.ownSpecs.some(({ ingress }) => ingress.some((rule) => rule.host === host))
  );
}

export function isOwnRecord({ namespace, object }: AuditRecordView, scope: Scope): boolean {
  if (namespace !== null || scope.isWholeCluster) return scope.has(namespace ?? "");
  const [, prefix, name = ""] = /^(\w+)\/(.*)/.exec(object) ?? [];
  const kind = ([...storedValueKinds, "volume"] as const).find((each) => each === prefix);
  return kind !== undefined && scope.owns({ kind, name });
}
