import { createHash } from "node:crypto";
import { allAutomations } from "../../../model/state/automation/records.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { groupsOf } from "../../../model/state/replication/groups.ts";

/** The parts of the state that {@link digestState} reads. */
export function backedUpParts(state: ClusterState): readonly unknown[] {
  const { services, objects, values, https, storage, volumeGroups, quotas, automations } = state;
  return [
    services,
    objects,
    values,
    https,
    storage,
    volumeGroups,
    quotas,
    automations,
    state.clusterBackup?.data,
  ];
}

/** Changes with whatever deserves a backup before the next scheduled one, such as a deploy. */
export function digestState(state: ClusterState): string {
  const digest = createHash("sha256");
  const add = (...values: readonly unknown[]) => digest.update(JSON.stringify(values));
  for (const { spec } of state.services.values()) if (!spec.removedAtEnd) add(spec);
  // Leases and events change all the time.
  for (const { kind, uid, version, beforeRenewals } of state.objects?.values() ?? [])
    if (kind !== "Lease" && kind !== "Event") add(uid, beforeRenewals?.version ?? version);
  for (const [key, { current, versions }] of state.values ?? [])
    add(key, current, versions.at(-1)?.atMs);
  if (state.https?.account) add(state.https.account.box);
  for (const [host, { record }] of state.https?.hosts ?? []) add(host, record.certificate?.sinceMs);
  for (const [name, { locations }] of state.storage ?? [])
    for (const { slot, nodeId, hasData, backup } of locations)
      add(
        name,
        slot,
        nodeId,
        hasData,
        backup?.lineage,
        backup?.cluster,
        backup?.success !== undefined,
      );
  const { data } = state.clusterBackup ?? {};
  if (data)
    add(
      data.isOn,
      data.rules.map(({ shared, ...rule }) => [rule, shared?.status.lineage]),
    );
  for (const { id, epoch } of groupsOf(state).values()) add(id, epoch);
  for (const { generation } of allAutomations(state)) add(generation);
  for (const owner of state.owners?.values() ?? []) if (owner.isExplicit) add(owner);
  for (const namespace of state.restrictedNamespaces ?? []) add(namespace);
  return add(...state.quotas).digest("base64url");
}
