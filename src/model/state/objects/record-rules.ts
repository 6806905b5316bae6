// What the state machine does for one type of record.

import type { Denial } from "../admission/policies.ts";
import type { Tenant } from "../admission/tenant.ts";
import type { ApplyResult } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { RecordOf, RecordType } from "./records.ts";
import type { ObjectName, ObjectWith } from "./stored-object.ts";

export type RecordRules<Type extends RecordType> = {
  /** Admission for a non-admin token, whose access to the namespace is already checked. */
  admit(tenant: Tenant, object: ObjectName, record: RecordOf<Type>): Denial | undefined;
  /**
   * Allocates addresses and ports, and detects conflicts. `state` already holds the object. A
   * rejection undoes the whole command.
   */
  onPut?(state: ClusterState, object: ObjectWith<Type>, previous?: ObjectWith<Type>): ApplyResult;
  /** Whether an object whose deletion was requested must stay for now. */
  isInUse?(state: ClusterState, object: ObjectWith<Type>): boolean;
  /** Releases what the object held. `state` no longer has it. */
  onRemove?(state: ClusterState, object: ObjectWith<Type>): ClusterState;
};
