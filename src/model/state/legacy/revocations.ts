// What release 0.6 stored to keep removed users and networks out of routes.

import type { ClusterState } from "../cluster-state.ts";
import { withSameVersion } from "../objects/edit-objects.ts";
import { recordsOf } from "../objects/stored-object.ts";

/** Converts a state of cluster version 10. */
export function dropRevocations({ revocations: _dropped, ...rest }: ClusterState): ClusterState {
  let state: ClusterState = rest;
  for (const secret of recordsOf(state, "values").values()) {
    if (!("users" in secret.record)) continue;
    // These digests of passwords are not sealed.
    const { users: _digests, ...record } = secret.record;
    state = withSameVersion(state, { ...secret, record });
  }
  return state;
}
