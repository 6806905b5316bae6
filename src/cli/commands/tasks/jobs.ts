// Implements `skein job` and `skein cron`: lists jobs, starts runs and suspends schedules.

import type { JobView, RunView, ServiceView } from "../../../api/contract/index.ts";
import { formatAge, formatTable } from "../../output/table.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import { resolveService, type Session, show, warnWithoutQuorum } from "../../session/session.ts";

type Job = ServiceView & { readonly job: JobView };

/** `skein job ls` and `skein cron ls` */
export async function listJobs(
  session: Session,
  { onlyScheduled }: { readonly onlyScheduled: boolean },
): Promise<void> {
  const query = { namespace: session.namespace };
  const services = await session.client.call("listServices", { query, signal: session.signal });
  const jobs = services.filter(isJob).filter(({ job }) => !onlyScheduled || job.schedule?.cron);
  show(session, jobs, (found) =>
    onlyScheduled ? formatCronTable(found, session.now()) : formatJobTable(found, session.now()),
  );
  await warnWithoutQuorum(session);
}

function formatJobTable(jobs: readonly Job[], nowMs: number): string {
  const headings = ["NAMESPACE", "NAME", "MODE", "RUN", "STATE", "COMPLETIONS", "AGE", "MESSAGE"];
  return formatTable(
    headings,
    jobs.map(({ namespace, name, mode, job }) => {
      const run = job.runs.at(-1);
      const done = run === undefined ? "-" : `${run.succeeded}/${job.completions ?? "nodes"}`;
      return [
        namespace,
        name,
        mode,
        run === undefined ? "-" : String(run.number),
        run?.state ?? "never run",
        done,
        run === undefined ? "-" : formatAge(run.startedAt, nowMs),
        run?.message ?? "",
      ];
    }),
  );
}

function formatCronTable(jobs: readonly Job[], nowMs: number): string {
  const headings = [
    "NAMESPACE",
    "NAME",
    "SCHEDULE",
    "TIMEZONE",
    "SUSPENDED",
    "LAST",
    "STATE",
    "NEXT",
  ];
  return formatTable(
    headings,
    jobs.map(({ namespace, name, job }) => {
      const run = job.runs.at(-1);
      const times = job.schedule ? [job.schedule, ...(job.schedule.more ?? [])] : [];
      return [
        namespace,
        name,
        times.map(({ cron }) => cron).join("; "),
        [...new Set(times.map(({ timezone }) => timezone))].join("; "),
        job.schedule?.isSuspended ? "yes" : "no",
        run === undefined ? "-" : formatAge(run.startedAt, nowMs),
        run?.state ?? "-",
        job.nextDueAt ?? "-",
      ];
    }),
  );
}

/** `skein job runs NAME` */
export async function listRuns(session: Session, name: string): Promise<void> {
  const { job } = await findJob(session, name);
  show(session, job.runs, (runs) => formatRunTable(runs, session.now()));
}

function formatRunTable(runs: readonly RunView[], nowMs: number): string {
  const headings = ["RUN", "TRIGGER", "DUE", "STATE", "SUCCEEDED", "FAILED", "AGE", "MESSAGE"];
  return formatTable(
    headings,
    runs.map((run) => [
      String(run.number),
      run.trigger,
      run.dueAt ?? "-",
      run.state,
      String(run.succeeded),
      String(run.failed),
      formatAge(run.startedAt, nowMs),
      run.message,
    ]),
  );
}

/** `skein job run NAME` and `skein cron trigger NAME`: starts a run and waits for it. */
export async function triggerJob(
  session: Session,
  name: string,
  { detach, onlyScheduled }: { readonly detach?: boolean; readonly onlyScheduled: boolean },
): Promise<void> {
  const service = await findJob(session, name);
  const { namespace } = service;
  if (onlyScheduled && service.job.schedule === null) {
    const key = `${namespace}/${service.name}`;
    const problem = `Service ${key} has no schedule (x-schedule).`;
    const isActive = service.job.runs.some(({ state }) => state === "active");
    const remedy = isActive ? "It is running now." : `To start it now: skein job run ${key}`;
    throw new CliError("usage", `${problem} ${remedy}`);
  }
  const response = await session.client.call("triggerJob", {
    params: { namespace, name: service.name },
    body: {},
    signal: session.signal,
  });
  if (!detach) {
    const run = { name: service.name, number: response.run };
    await followRollout(session, new Set([service.name]), { namespace, isUpdate: true, run });
  }
  const text = `run ${response.run} of ${namespace}/${service.name} ${detach ? "started" : "succeeded"}\n`;
  show(session, response, () => text);
}

/** `skein job cancel NAME` */
export async function cancelJob(session: Session, name: string): Promise<void> {
  const { namespace, name: job } = await findJob(session, name);
  const request = { params: { namespace, name: job }, body: {}, signal: session.signal };
  const response = await session.client.call("cancelJob", request);
  show(session, response, () => `cancelled ${namespace}/${job}\n`);
}

/** `skein cron suspend NAME` and `skein cron resume NAME` */
export async function suspendSchedule(
  session: Session,
  name: string,
  isSuspended: boolean,
): Promise<void> {
  const { namespace, name: service } = await findJob(session, name);
  const response = await session.client.call("suspendSchedule", {
    params: { namespace, name: service },
    body: { isSuspended },
    signal: session.signal,
  });
  const word = isSuspended ? "suspended" : "resumed";
  show(session, response, () => `${word} ${namespace}/${service}\n`);
}

async function findJob(session: Session, name: string): Promise<Job> {
  const service = await resolveService(session, name);
  if (isJob(service)) return service;
  throw new CliError(
    "usage",
    `Service "${name}" is not a job; it runs continuously. See: skein job ls`,
  );
}

function isJob(service: ServiceView): service is Job {
  return service.job !== null;
}
