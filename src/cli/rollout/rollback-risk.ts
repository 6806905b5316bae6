// Checks whether the target of a rollback has failed before.

import type { RevisionView, ServiceView } from "../../api/contract/index.ts";
import type { Session } from "../session/session.ts";

/** Longer than the maximum restart backoff of a failing task. */
const lookbackMs = 300_000;

/**
 * Returns the risk as a sentence predicate, if any. The cluster records failed updates; a failed
 * first deployment shows only in events. `history` is newest first.
 */
export async function assessRollbackRisk(
  { client, signal }: Session,
  { namespace, name }: Pick<ServiceView, "namespace" | "name">,
  history: readonly RevisionView[],
  revision: number,
): Promise<string | undefined> {
  const at = history.findIndex((each) => each.revision === revision);
  const { status, hasFailed, hasNotRun } = history[at] ?? {};
  if (status !== "kept") return undefined;
  if (hasFailed) return "has failed before";
  if (hasNotRun) return "never ran";
  const until = history[at - 1]?.createdAt;
  if (!until || history.slice(at + 1).some(isKnownGood)) return undefined;
  const since = new Date(Date.parse(until) - lookbackMs).toISOString();
  const reason = "Restarted,StartFailed,Unhealthy,Failed,Healthy,Completed";
  const query = { namespace, object: name, reason, since, until, limit: 100 };
  const { events } = await client.call("listEvents", { query, signal });
  const last = events.findLast((event) => event.revision === revision);
  return last?.type === "Warning" ? "was failing shortly before it was replaced" : undefined;
}

/** Returns the revision that the cluster rolls back to by default. */
export function findDefaultRollbackTarget(history: readonly RevisionView[]): number | undefined {
  return history.find((each) => isKnownGood(each) && each.changesBack?.length)?.revision;
}

function isKnownGood({ hasFailed, hasNotRun }: RevisionView): boolean {
  return !hasFailed && !hasNotRun;
}
