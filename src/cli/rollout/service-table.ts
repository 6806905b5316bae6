// The table with which a deploy ends: what each service runs now.

import type { Change, ReleaseView, ServiceView, TaskView } from "../../api/contract/index.ts";
import { rolloutVerdict } from "../../api/views/rollout/verdict.ts";
import { formatTable, shortImage } from "../output/table.ts";

export type DeployOutcome = {
  readonly services: readonly ServiceView[];
  readonly changes: readonly Change[];
  readonly release: ReleaseView | undefined;
  /** Needed only for services with replicas of an older version. */
  readonly tasks: readonly TaskView[];
};

export function formatServiceTable(outcome: DeployOutcome): string {
  const rows = outcome.services.map((service) => [
    service.name,
    listImages(service, outcome.tasks).map(shortImage).join(", "),
    service.job === null ? `${service.running}/${service.desired}` : "-",
    describeSide(service, outcome.release) ?? describeState(service, outcome),
  ]);
  return rows.length === 0 ? "" : formatTable(["SERVICE", "IMAGE", "REPLICAS", "STATE"], rows);
}

export function hasOldReplicas({ job, running, updated }: ServiceView): boolean {
  return job === null && running > updated;
}

function listImages(service: ServiceView, tasks: readonly TaskView[]): readonly string[] {
  if (!hasOldReplicas(service)) return [service.image];
  const images = tasks
    .filter((task) => task.service === service.name && task.desired === "running")
    .filter(({ status, isStandby }) => status === "running" && !isStandby)
    .toSorted((a, b) => a.revision - b.revision)
    .map(({ image }) => image);
  return images.length === 0 ? [service.image] : [...new Set(images)];
}

/** Where a release that went back, or a rollback, has left one of its members. */
function describeSide(service: ServiceView, release: ReleaseView | undefined): string | undefined {
  const member = release?.services.find(({ name }) => name === service.name);
  if (release === undefined || member === undefined) return undefined;
  const { exception, isStopped, previous, revision } = member;
  const hasFailed = release.failedService === service.name;
  const prefix = hasFailed ? "failed, " : "";
  if (exception === "changed") return "changed by another command";
  if (exception === "taken") return `${prefix}gave way to another service`;
  if (exception !== undefined) return `${prefix}stayed on the new version`;
  if (isStopped) return `${prefix}stopped`;
  if (release.outcome !== "rolled_back") return hasFailed ? "failed" : undefined;
  if (previous === revision) return member.fields?.length ? "rolled back" : undefined;
  if (service.job === null || service.job.schedule !== null || hasFailed)
    return `${prefix}rolled back`;
  const run = service.job.runs.findLast((each) => each.revision === revision);
  if (run === undefined) return "not run";
  return run.state === "succeeded" ? "completed, not undone" : `run ${run.state}`;
}

function describeState(service: ServiceView, outcome: DeployOutcome): string {
  switch (rolloutVerdict(service, { ignoresHalt: service.rollout === "rolled_back" }).reason) {
    case "Complete":
      return describeChange(service, outcome);
    case "CanaryReady":
      return "canary awaits approval";
    case "Paused":
      return "paused";
    case "UpdateFailed":
      return "failed, paused";
    case "JobFailed":
      return "failed";
    default:
      return describeUnfinished(service);
  }
}

function describeChange(service: ServiceView, { changes, release }: DeployOutcome): string {
  const { name, spec, job } = service;
  if (spec.isStopped) return "stopped";
  const member = release?.services.find((each) => each.name === name);
  const { action = "none", details = [] } = changes.find((each) => each.name === name) ?? {};
  if (member === undefined && action === "none")
    return details.length === 0 ? "unchanged" : "ran again";
  if (release?.cause === "rollback" || service.rollout === "rolled_back") return "rolled back";
  if (job !== null && job.runs.at(-1)?.revision === service.revision && job.schedule === null)
    return "completed";
  const isNew = member === undefined ? action === "create" : member.previous === undefined;
  return isNew ? "created" : "updated";
}

function describeUnfinished(service: ServiceView): string {
  if (service.troubles !== undefined) return "failing";
  if (service.pending.length > 0) return "waiting";
  if (service.job !== null) return service.running > 0 ? "running" : "waiting";
  return hasOldReplicas(service) ? "updating" : "starting";
}
