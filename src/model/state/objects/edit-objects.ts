import { withEntry, withoutKey } from "../../../lib/persistent-map.ts";
import type { ClusterState } from "../cluster-state.ts";
import { type ObjectName, objectKey, type StoredObject } from "./stored-object.ts";

/** Stores an object as changed by the current log entry. */
export function withObject(state: ClusterState, object: StoredObject): ClusterState {
  return withSameVersion(state, { ...object, version: state.index });
}

/** Stores a change that the object's document does not show, so that it conflicts with no write. */
export function withSameVersion(state: ClusterState, object: StoredObject): ClusterState {
  return { ...state, objects: withEntry(state.objects ?? new Map(), objectKey(object), object) };
}

export function withoutObject(state: ClusterState, name: ObjectName): ClusterState {
  return state.objects ? { ...state, objects: withoutKey(state.objects, objectKey(name)) } : state;
}
