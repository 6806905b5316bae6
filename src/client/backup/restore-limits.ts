// Keeps the limits on replicated state from refusing an admin's restore. A backup may hold more than
// they allow: data can predate a limit, and the cluster may have filled up since.

import { hasReason } from "../../api/contract/problem.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { formatBytes } from "../../lib/units.ts";
import { defaultLimits, type Limits, limitNames } from "../../model/state/limits/limits.ts";
import type { RestoreContext } from "./context.ts";

export function isStateFull(error: unknown): boolean {
  return hasReason(error, "namespace_full") || hasReason(error, "cluster_full");
}

/** Runs a step that can be repeated, and doubles each limit that refuses it. */
export async function withRaisedLimits<Result>(
  { client, signal, note }: RestoreContext,
  step: () => Promise<Result>,
): Promise<Result> {
  for (;;) {
    try {
      return await step();
    } catch (refusal) {
      if (!isStateFull(refusal)) throw refusal;
      const scope = hasReason(refusal, "cluster_full") ? "cluster" : "namespace";
      const name = `${scope}Bytes` as const;
      const { limits } = await client.call("getLimits", { signal });
      const raised = 2 * limits[name];
      await client
        .call("setLimits", { body: { [name]: raised }, signal })
        .catch((error: unknown) => {
          throw codeOf(error) === "forbidden" ? refusal : error;
        });
      note(`raised the ${scope} size limit to ${formatBytes(raised)} for this restore\n`);
    }
  }
}

/** Sets the saved limits, except those that this cluster has changed. */
export async function restoreLimits(
  { client, signal, note }: RestoreContext,
  saved: Limits | undefined,
): Promise<void> {
  if (saved === undefined) return;
  try {
    const { limits } = await client.call("getLimits", { signal });
    const unchanged = limitNames.filter((name) => limits[name] === defaultLimits[name]);
    const body = Object.fromEntries(unchanged.map((name) => [name, saved[name]]));
    await client.call("setLimits", { body, signal });
  } catch (error) {
    // A deploy token can restore all the rest.
    if (codeOf(error) !== "forbidden") throw error;
    note(`warning: the limits were not restored. ${messageOf(error)}\n`);
  }
}
