// Decides from the history of a release whether a sync runs Helm.

import type { Inventory } from "../../../model/state/automation/source-inventory.ts";
import { isPending, isPendingSync, type Revision } from "./revisions.ts";

export type Upgrade = {
  readonly kind: "upgrade";
  /** Of the revision that Helm is to create. */
  readonly number: number;
  /** An unfinished revision of that number. Helm does not see it, so an install stays an install. */
  readonly replaces?: Revision;
  /** Whether the hooks that the replaced revision has started count as run. */
  readonly resumes: boolean;
};

type ReleasePlan =
  | Upgrade
  /** A user's Helm is at work. */
  | { readonly kind: "busy"; readonly revision: Revision }
  /** The same inputs have already had this result. */
  | { readonly kind: "deployed" | "failed"; readonly revision: Revision }
  /** By a user. Like any deletion, that is undone only by a request or a change. */
  | { readonly kind: "uninstalled" };

type Facts = {
  readonly history: readonly Revision[];
  readonly release: string;
  readonly inputs: string;
  readonly inventory: Inventory | undefined;
  readonly isRequested: boolean;
};

const digestPrefix = "helm:";

/** The inventory's digest for the objects of a revision. */
export function digestRevision(release: string, inputs: string, number: number): string {
  return `${digestPrefix}${release}:${inputs}:${number}`;
}

/** Whether the source has applied an object of a release. */
export function hasReleased(inventory: Inventory | undefined): boolean {
  return hasDigest(inventory, digestPrefix);
}

/** Likewise for one release. False for a source that was removed and added again. */
export function hasApplied(inventory: Inventory | undefined, release: string): boolean {
  return hasDigest(inventory, `${digestPrefix}${release}:`);
}

function hasDigest(inventory: Inventory | undefined, prefix: string): boolean {
  const { resources = [] } = inventory ?? {};
  return resources.some(({ applied }) => applied?.digest.startsWith(prefix));
}

export function planNextRevision(history: readonly Revision[]): Upgrade {
  return { kind: "upgrade", number: (history.at(-1)?.number ?? 0) + 1, resumes: false };
}

export function planRelease(facts: Facts): ReleasePlan {
  const { history, release, inputs, inventory, isRequested } = facts;
  const last = history.at(-1);
  const next = planNextRevision(history);
  if (last === undefined || last.status === "uninstalled") {
    const wasInstalled = hasDigest(inventory, `${digestPrefix}${release}:${inputs}:`);
    return wasInstalled && !isRequested ? { kind: "uninstalled" } : next;
  }
  if (isPending(last) && !isPendingSync(last)) return { kind: "busy", revision: last };

  const result = findResult(facts);
  if (result) return result;
  if (last.origin === undefined) return next;
  const resumes = isUnfinished(last) && last.origin.inputs === inputs;
  // Helm would upgrade such a release, and so roll it out without its pre-install hooks.
  const wasNeverInstalled =
    last.number === 1 && last.status !== "deployed" && !hasReleased(inventory);
  if (!resumes && !wasNeverInstalled) return next;
  return { kind: "upgrade", number: last.number, replaces: last, resumes };
}

/** A request repeats a failure, and supersedes a user's upgrade or rollback. */
function findResult(facts: Facts): ReleasePlan | undefined {
  const { history, release, inputs, inventory, isRequested } = facts;
  const revision = history.findLast(({ origin }) => origin !== undefined);
  if (revision?.origin?.inputs !== inputs || isUnfinished(revision)) return undefined;
  // A new source adopts what a user has made of the release since an earlier source.
  if (revision !== history.at(-1) && !hasApplied(inventory, release)) return undefined;
  const isCurrent = revision === history.at(-1) && revision.status === "deployed";
  if (isRequested && !isCurrent) return undefined;
  return { kind: revision.status === "failed" ? "failed" : "deployed", revision };
}

function isUnfinished(revision: Revision): boolean {
  return revision.isInterrupted || isPendingSync(revision);
}
