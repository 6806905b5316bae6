// The state machine's rules for namespace and quota records.

import { splitServiceKey } from "../../../lib/index.ts";
import { countIndex } from "../../../lib/map-index.ts";
import { forbidden } from "../admission/policies.ts";
import type { ClusterState } from "../cluster-state.ts";
import { setQuota } from "../quota.ts";
import type { Task } from "../task.ts";
import type { RecordRules } from "./record-rules.ts";
import { type ObjectName, objectsInNamespace, recordsOf } from "./stored-object.ts";

/** Counts the pods of removed workloads by namespace. */
export const terminatingPods = countIndex(({ pod, service }: Task) =>
  pod ? [splitServiceKey(service).namespace] : [],
);

export const namespaceRules: RecordRules<"namespace"> = {
  admit: () => undefined,
  isInUse: (state, { name }) =>
    objectsInNamespace(state, name).size > 0 || terminatingPods(state.tasks).has(name),
};

export const quotaRules: RecordRules<"quota"> = {
  admit: () => forbidden("Only an admin may change a quota.", "Use an admin token."),
  onPut: applyQuotaRecords,
  onRemove: (state, object) => applyQuotaRecords(state, object).state,
};

/** Sets a namespace's quota to the lowest limits of its records. */
function applyQuotaRecords(state: ClusterState, { namespace }: ObjectName) {
  const records = [...recordsOf(state, "quota", namespace).values()];
  const quota = { ...state.quotas.get(namespace) };
  for (const key of ["cpuMillis", "memoryBytes", "tasks"] as const) {
    const limits = records.flatMap(({ record }) => record.limits[key] ?? []);
    if (limits.length > 0) quota[key] = Math.min(...limits);
    else delete quota[key];
  }
  return setQuota(state, { kind: "set_quota", namespace, quota });
}
