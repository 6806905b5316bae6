// Decides which revisions of a service count as failed, and which are offered for a rollback.

import type { RevisionView } from "../../api/contract/index.ts";
import { formatRevisionFailure } from "../../lib/release-outcome.ts";

/** Why a revision was left, if it failed or was rolled back. */
export function describeAbandonment(revision: RevisionView): string | undefined {
  if (revision.hasFailed) return formatRevisionFailure(revision);
  return revision.wasRolledBack ? "rolled back" : undefined;
}

/**
 * Whether the revision failed itself, and did not only go back with another service of its release.
 */
function hasOwnFailure({ hasFailed, failedService }: RevisionView): boolean {
  return hasFailed && failedService === undefined;
}

/** Whether its output may explain why it was left. */
export function isSuspectRevision(revision: RevisionView): boolean {
  return hasOwnFailure(revision) || revision.wasRolledBack === true;
}

export function isRevisionOffered(revision: RevisionView): boolean {
  return revision.changesBack !== undefined && !hasOwnFailure(revision);
}
