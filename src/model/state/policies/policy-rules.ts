// The state machine's rules for network policies.

import { terminatingPods } from "../objects/namespace-rules.ts";
import type { RecordRules } from "../objects/record-rules.ts";
import { findNamespaceObject } from "../objects/stored-object.ts";
import { podServicesIn } from "../scheduling/pod-services.ts";

export const policyRules: RecordRules<"policy"> = {
  // A policy limits only the pods of its own namespace.
  admit: () => undefined,
  // A namespace that is being deleted keeps its policies until its pods have stopped.
  isInUse: (state, { namespace }) =>
    findNamespaceObject(state, namespace)?.deletedAtMs !== undefined &&
    (terminatingPods(state.tasks).has(namespace) || podServicesIn(state, namespace).length > 0),
};
