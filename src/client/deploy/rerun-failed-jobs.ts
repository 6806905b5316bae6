// The deploy step that gives failed migrations another run.

import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { Change, ServiceView } from "../../api/contract/index.ts";
import { awaitedJobsOf, type ServiceSpec } from "../../model/spec/index.ts";

/**
 * Selects the jobs that the submitted services wait for, and whose current revision has failed. Read
 * them before the deploy, or a run that the deploy itself starts could be repeated.
 */
export function findFailedJobs(
  deployed: readonly ServiceView[],
  submitted: readonly ServiceSpec[],
): readonly ServiceView[] {
  const awaited = new Set(submitted.flatMap(awaitedJobsOf));
  return deployed.filter(({ name, job, revision }) => {
    const last = job?.runs.at(-1);
    const hasFailed = last?.revision === revision && last.state === "failed";
    return awaited.has(name) && job?.schedule === null && hasFailed;
  });
}

/**
 * Runs failed jobs again, as `docker compose up` does. The cluster never repeats them by itself, and
 * an unchanged job gets no new revision.
 */
export async function rerunFailedJobs(
  { client, signal, note }: DeployContext,
  failed: readonly ServiceView[],
  { changes, isDryRun }: { readonly changes: readonly Change[]; readonly isDryRun: boolean },
): Promise<void> {
  for (const { namespace, name, revision } of failed) {
    const change = changes.find((each) => each.name === name);
    const isLeftOut = change === undefined;
    if (isLeftOut || (change.revision ?? revision) > revision) continue;
    if (!isDryRun)
      await client.call("triggerJob", { params: { namespace, name }, body: {}, signal });
    note(`${name} has failed before, and ${isDryRun ? "would run" : "runs"} again\n`);
  }
}
