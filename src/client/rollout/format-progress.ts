// Formats the progress of a rollout or job, and the status of its tasks.

import type { JobView, ServiceView, TaskView } from "../../api/contract/index.ts";

export function formatRolloutProgress(service: ServiceView): string {
  const { desired, running, updated, standby, completed, stopping, job } = service;
  if (job !== null) return formatJobProgress({ ...service, job });
  const old = running - updated;
  const parts = [
    service.isAsleep ? "scaled to zero until the next request" : `${updated}/${desired} running`,
  ];
  if (service.spec.isStopped) parts.push("stopped");
  if (completed > 0) parts.push(`${completed} completed`);
  if (standby > 0) parts.push(`${standby} inactive`);
  if (old > 0) parts.push(`${old} of the old version`);
  if (stopping > 0) parts.push(`${stopping} stopping`);
  return parts.join(", ");
}

function formatJobProgress({ job, running, revision }: ServiceView & { job: JobView }): string {
  const { runs, completions, nextDueAt, schedule, skipsRun } = job;
  const run = runs.at(-1);
  if (skipsRun && run?.revision !== revision) return "rolled back, does not run again";
  if (run === undefined && schedule?.cron === "") return "runs only on request";
  if (run === undefined) return nextDueAt === null ? "waiting" : `next run at ${nextDueAt}`;
  const total = completions === null ? "" : ` of ${completions}`;
  const failed = run.failed === 0 ? "" : `, ${run.failed} failed`;
  return `run ${run.number} ${run.state}: ${running} running, ${run.succeeded}${total} completed${failed}`;
}

/** Formats the status of a task that is not ready, with the reason. */
export function formatUnreadyTask({ status, health, message }: TaskView): string {
  const state = status === "running" && health !== "none" ? health : status;
  const isChecked = status === "running" && health === "starting";
  const reason = message || (isChecked ? "waiting for its health check or port" : "");
  if (reason === "") return state;
  // A message is a phrase or whole sentences. It may quote a program, so its text is not changed.
  return /^[A-Z]/.test(reason) ? `${state}. ${reason}` : `${state}, ${reason}`;
}
