// Release 0.6 left removed users and networks out of a route, even if its file still listed them.
// A Git source takes note of such routes, so that only a commit lets those clients in.

import type { AutomationContent } from "../automation/automation.ts";
import { namespaceOfSource } from "../automation/source-grant.ts";
import { type Inventory, toObjectName } from "../automation/source-inventory.ts";
import type { ClusterState } from "../cluster-state.ts";
import { withSameVersion } from "../objects/edit-objects.ts";
import { recordsOf } from "../objects/stored-object.ts";
import type { Revocation } from "./revocation-schema.ts";

type SourceRecord = Omit<Extract<AutomationContent, { kind: "source" }>, "credentials">;

/** Converts a state of cluster version 10. */
export function dropRevocations({ revocations, ...rest }: ClusterState): ClusterState {
  let state: ClusterState = rest;
  for (const secret of recordsOf(state, "values").values()) {
    if (!("users" in secret.record)) continue;
    // These digests of passwords are not sealed.
    const { users: _digests, ...record } = secret.record;
    state = withSameVersion(state, { ...secret, record });
  }
  const source = state.automations?.source?.map((each) => withWithheldRoutes(each, revocations));
  return source ? { ...state, automations: { ...state.automations, source } } : state;
}

export function withWithheldRoutes<Source extends SourceRecord>(
  source: Source,
  revocations: readonly Revocation[] | undefined,
): Source {
  const inventory = source.status?.inventory;
  if (inventory === undefined) return source;
  const withheldRoutes = listWithheldRoutes(inventory, namespaceOfSource(source), revocations);
  if (withheldRoutes.length === 0) return source;
  return { ...source, status: { ...source.status, inventory: { ...inventory, withheldRoutes } } };
}

/** Those that the inventory has noted, or else those that 0.6 has recorded in its namespaces. */
export function listWithheldRoutes(
  { resources, withheldRoutes }: Inventory,
  sourceNamespace: string,
  revocations: readonly Revocation[] = [],
): NonNullable<Inventory["withheldRoutes"]> {
  if (withheldRoutes !== undefined) return withheldRoutes;
  const namespaces = new Set(
    resources.map((each) => toObjectName(each, sourceNamespace).namespace),
  );
  return revocations
    .filter(({ namespace, removed }) => removed.length > 0 && namespaces.has(namespace))
    .map(({ namespace, route }) => ({ namespace, route }));
}
