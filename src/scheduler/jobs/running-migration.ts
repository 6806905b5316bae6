import type { ServiceKey } from "../../lib/index.ts";
import type { JobRun, Service } from "../../model/state/index.ts";
import { runsAtMostOnce } from "../../model/state/migrations.ts";
import type { PlanDraft } from "../plan-draft.ts";

/**
 * Whether ending a run now could interrupt its work, or lose its result. It could not while the run
 * waits for a node or for its next attempt, or while its task fails to start.
 */
export function isUnderWay(draft: PlanDraft, key: ServiceKey, job: Service, run: JobRun): boolean {
  if (run.state !== "active") return false;
  if ((run.attempts?.failed ?? 0) > 0) return true;
  const { mode } = job.spec;
  const tasks = draft
    .allTasksOf(key)
    .filter((task) => task.run === run.number && task.desired === "running");
  if (tasks.some((task) => !task.result && !draft.view.status(task)?.startFailures)) return true;
  const results = tasks.filter(({ result }) => result !== undefined);
  if (runsAtMostOnce(job.spec, draft.view)) return results.length > 0;
  const completions = mode.kind === "replicated-job" ? mode.completions : Infinity;
  return results.filter(({ result }) => result?.outcome === "succeeded").length >= completions;
}
