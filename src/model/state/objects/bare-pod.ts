// A bare Pod outlives its tasks, so its edits are in its object: the labels in its service's spec,
// and the rest in a record.

import type { ServiceKey } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import { accepted } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { tasksOf } from "../task-indexes.ts";
import type { RecordRules } from "./record-rules.ts";
import type { RecordOf } from "./records.ts";
import { findObject, hasRecord } from "./stored-object.ts";

/** Undefined unless the service runs a bare Pod that differs from its template. */
export function findBarePodRecord(
  state: ClusterState,
  key: ServiceKey,
): RecordOf<"pod"> | undefined {
  const spec = state.services.get(key)?.spec;
  const object = spec?.owner && findObject(state, { ...spec.owner, namespace: spec.namespace });
  return hasRecord(object, "pod") ? object.record : undefined;
}

export const barePodRules: RecordRules<"pod"> = {
  admit: () => undefined,
  /** Passes a new deadline to the running task. A later task gets it when it is created. */
  onPut(state, { service, record: { deadlineMs } }) {
    if (service === undefined || deadlineMs === undefined) return accepted(state);
    const tasks = editMap(state.tasks);
    for (const task of tasksOf(state, service)) {
      if (task.desired === "running" && task.deadlineMs !== deadlineMs)
        tasks.set(task.id, { ...task, deadlineMs });
    }
    return accepted({ ...state, tasks: tasks.finish() });
  },
};
