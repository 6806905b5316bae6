// The part of a storage simulation run that puts protected volumes through routine operations.

import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import type { StorageContext } from "../context.ts";
import { ClaimOperator } from "./claim-operator.ts";
import { ProtectionCluster } from "./cluster.ts";
import { ComposeOperator } from "./compose-operator.ts";
import type { Operator } from "./operator.ts";

const steps = 14;

/** @throws if data loses protection that was declared for it. */
export function runProtectionWorld(context: StorageContext, hasClaims: boolean): void {
  const cluster = new ProtectionCluster(context);
  const operator: Operator = hasClaims ? new ClaimOperator(cluster) : new ComposeOperator(cluster);
  const perform = (name: string, action: () => boolean) => {
    context.trace.line(() => `operator: ${name}`);
    if (action()) context.count(`protection: ${name}`);
    cluster.converge();
    for (const volume of cluster.volumesInUse)
      cluster.oracle.declared.getOrInsert(volume, operator.settingsOf(volume));
    // As after a restart from a snapshot.
    const restored = decodeState(encodeState(cluster.state)).state;
    cluster.oracle.checkEntry(cluster.state, restored);
    cluster.oracle.checkConverged(restored);
  };
  perform("up", () => operator.deploy());
  if (cluster.oracle.declared.size === 0) throw new Error("liveness: no task has used a volume.");
  for (let step = 0; step < steps; step += 1)
    perform(...context.pickOne(Object.entries(operator.actions)));
}
