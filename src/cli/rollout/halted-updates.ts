import type { Change } from "../../api/contract/index.ts";
import type { Session } from "../session/session.ts";

/**
 * Warns about paused rollouts and failed jobs among unchanged services. "No changes" compares with
 * the last submitted spec, which may not be running.
 */
export async function noteHaltedUpdates(
  { client, signal, note }: Session,
  changes: readonly Change[],
): Promise<void> {
  const unchanged = changes.filter(({ action }) => action === "none");
  if (unchanged[0] === undefined) return;
  const query = { namespace: unchanged[0].namespace };
  const services = await client.call("listServices", { query, signal }).catch(() => []);
  for (const { namespace, name, rollout, job } of services) {
    if (!unchanged.some((change) => change.name === name)) continue;
    const key = `${namespace}/${name}`;
    if (rollout === "paused")
      note(`warning: the update of ${key} is paused. See: skein inspect ${key}\n`);
    else if (job?.schedule === null && job.runs.at(-1)?.state === "failed")
      note(`warning: the last run of ${key} failed. See: skein inspect ${key}\n`);
  }
}
