import { runsOncePerRevision } from "../../model/spec/service-queries.ts";
import type { ServiceSpec } from "../../model/spec/service-spec.ts";
import type { FinishedService } from "../../model/state/backups/finished-service-schema.ts";

/** All of them: a job that was left out can still be run, but a second import cannot be undone. */
export function assumeFinishedJobs(
  specs: readonly ServiceSpec[],
  atMs: number,
): readonly FinishedService[] {
  const jobs = specs.filter((spec) => runsOncePerRevision(spec) && !spec.isStopped);
  return jobs.map(({ namespace, name }) => ({ namespace, name, atMs }));
}
