// Recognizes the revisions from which a user has gone back. The state does not say why: a version
// can crash after its rollout has ended.

import type { Service } from "../cluster-state.ts";
import { findDeployedRevision } from "../migrations.ts";

/** Whether the last use of a revision's template ended with a requested rollback to an older one. */
export function wasRolledBack(service: Service, revision: number): boolean {
  const deployedAs = (number: number) => findDeployedRevision(service, number);
  const deployed = deployedAs(revision);
  if (deployedAs(service.revision) === deployed) return false;
  const successor = service.revisions?.findLast(
    (record) => deployedAs(record.revision - 1) === deployed,
  );
  return successor?.cause === "rollback" && deployedAs(successor.revision) < deployed;
}

/** Returns the revision that the current one restored. */
export function restoredRevisionOf({ revisions }: Service): number | undefined {
  return revisions?.at(-1)?.source;
}
