// Finds the resources that release 0.6 may have deployed without some of their users or networks, or
// with a private port that their file makes public.

import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { findLive } from "../../../model/state/automation/source-fingerprints.ts";
import {
  formatResource,
  type Inventory,
} from "../../../model/state/automation/source-inventory.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { listWithheldRoutes } from "../../../model/state/legacy/revocations.ts";
import { hasRecord, objectKey, recordsOf } from "../../../model/state/objects/stored-object.ts";

/** Returns them as {@link formatResource} names them. */
export function findWithheldResources(
  state: ClusterState,
  sourceNamespace: string,
  inventory: Inventory,
): ReadonlySet<string> {
  const withheld = listWithheldRoutes(inventory, sourceNamespace, state.revocations);
  const routes = new Set(withheld.map(({ namespace, route }) => `${namespace} ${route}`));
  const objects = new Set<string>();
  for (const ingress of recordsOf(state, "route").values()) {
    const { namespace, name, record } = ingress;
    const names = [name, ...record.rules.map(hostRouteName)];
    if (!names.some((each) => routes.has(`${namespace} Ingress ${each}`))) continue;
    objects.add(objectKey(ingress));
    const secret = record.rules[0]?.usersSecret;
    if (secret) objects.add(objectKey({ kind: "Secret", namespace, name: secret.name }));
  }
  const entries = inventory.resources.filter((entry) => {
    const { object, service } = findLive(state, sourceNamespace, entry) ?? {};
    const ports = hasRecord(object, "frontend") ? object.record : service?.spec;
    if (ports?.formerRoutes || ports?.keeps9200Private) return true;
    if (object !== undefined) return objects.has(objectKey(object));
    const rules = service?.spec.ingress ?? [];
    return rules.some((rule) => routes.has(`${sourceNamespace} ${hostRouteName(rule)}`));
  });
  return new Set(entries.map(formatResource));
}
