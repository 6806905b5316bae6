import { storedValueKinds } from "../../../model/spec/storage/stored-value-spec.ts";
import type { AuditRecordView } from "../../contract/observability/audit.ts";
import type { TokenScope } from "./scope.ts";

/**
 * Building blocks for the `filter` of a route's permission, which removes from a response what a
 * non-admin token may not see.
 */

export function filterByNamespace<Row extends { readonly namespace: string }>(
  rows: readonly Row[],
  scope: TokenScope,
): Row[] {
  return rows.filter(({ namespace }) => scope.has(namespace));
}

export function filterServiceKeys(keys: readonly string[], scope: TokenScope): string[] {
  return keys.filter((key) => scope.hasKey(key));
}

export function filterByService<Row extends { readonly service: string }>(
  rows: readonly Row[],
  scope: TokenScope,
): Row[] {
  return rows.filter(({ service }) => scope.hasKey(service));
}

export function isOwnHost(host: string, scope: TokenScope): boolean {
  return scope.isWholeCluster || scope.listUses({ kind: "host", name: host }, "own").length > 0;
}

export function isOwnRecord({ namespace, object }: AuditRecordView, scope: TokenScope): boolean {
  if (namespace !== null || scope.isWholeCluster) return scope.has(namespace ?? "");
  const [, prefix, name = ""] = /^(\w+)\/(.*)/.exec(object) ?? [];
  const kind = ([...storedValueKinds, "volume"] as const).find((each) => each === prefix);
  return kind !== undefined && scope.owns({ kind, name });
}
