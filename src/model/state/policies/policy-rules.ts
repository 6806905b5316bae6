// The state machine's rules for network policies.

import { splitServiceKey } from "../../../lib/index.ts";
import { podIdentity } from "../objects/pod-identity.ts";
import type { RecordRules } from "../objects/record-rules.ts";
import { findNamespaceObject } from "../objects/stored-object.ts";
import { tasksByService } from "../task-indexes.ts";

export const policyRules: RecordRules<"policy"> = {
  // A policy limits only the pods of its own namespace.
  admit: () => undefined,
  // A namespace that is being deleted keeps its policies until its pods have stopped.
  isInUse: (state, { namespace }) =>
    findNamespaceObject(state, namespace)?.deletedAtMs !== undefined &&
    tasksByService(state)
      .entries()
      .some(
        ([key, tasks]) =>
          splitServiceKey(key).namespace === namespace &&
          tasks.some((task) => podIdentity(state, task)),
      ),
};
