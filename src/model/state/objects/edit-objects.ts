import { withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import type { ClusterState } from "../cluster-state.ts";
import { type ObjectName, objectKey, type StoredObject } from "./stored-object.ts";

/** Stores an object as changed by the current log entry. */
export function withObject(state: ClusterState, object: StoredObject): ClusterState {
  const changed = { ...object, version: state.index };
  return { ...state, objects: withEntry(state.objects ?? new Map(), objectKey(object), changed) };
}

export function withoutObject(state: ClusterState, name: ObjectName): ClusterState {
  return state.objects ? { ...state, objects: withoutKey(state.objects, objectKey(name)) } : state;
}
