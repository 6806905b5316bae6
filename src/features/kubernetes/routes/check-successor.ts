// Keeps an Ingress from leaving a route to another that still admits a client who was removed.

import { coversRange } from "../../../model/spec/network/allow-list.ts";
import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import {
  describeObject,
  findObject,
  hasRecord,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import {
  clientListKeys,
  digestEntry,
  findRevocations,
  nameIngressLists,
} from "../../../model/state/routes/revocation.ts";
import { readIngressList } from "../../../model/state/routes/users-secrets.ts";
import type { Route } from "../../services/review/opened-routes.ts";
import type { Findings } from "../findings.ts";

/** Returns whether `next` may take over its route from `origin`. */
export function checkSuccessor(
  state: ClusterState,
  origin: StoredObject,
  { rule }: Route,
  findings: Findings,
): boolean {
  const successor = rule.object && findObject(state, rule.object);
  if (!hasRecord(origin, "route") || !hasRecord(successor, "route")) return true;
  for (const key of clientListKeys) {
    const record = findRevocations(state.revocations, nameIngressLists(origin, [rule], key));
    const removed = new Set(record?.removed);
    const current = readIngressList(state, origin, key) ?? [];
    const isAdmitted = (entry: string) =>
      key === "allow" ? coversRange(current, entry) : current.includes(entry);
    const revoked = (readIngressList(state, successor, key) ?? []).filter(
      (entry) => removed.has(digestEntry(entry)) && !isAdmitted(entry),
    );
    if (revoked.length === 0) continue;
    const client = key === "allow" ? revoked.join(", ") : "a user or password";
    findings.forbidden(
      "metadata.annotations",
      `the ${describeObject(successor)} would take over ${hostRouteName(rule)}, and admit ${client} that was removed from it. Update or delete that one first`,
    );
    return false;
  }
  return true;
}
