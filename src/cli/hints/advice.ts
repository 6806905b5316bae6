// Suggests the right command when one does not apply to its target, such as `stop` on a job.

import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import {
  runOnceAgainRemedy,
  runsOnlyOnce,
  withheldJobRemedy,
} from "../../model/spec/pods/run-once.ts";
import type { Session } from "../session/session.ts";
import { formatSidecarNote } from "../session/sidecars.ts";
import { wholeServiceNote } from "./shared-aliases.ts";

/** The service, task or sidecar that an argument resolves to. */
export type AdviceSubject = {
  readonly service: ServiceView;
  /** Set if a single task was named. */
  readonly task?: TaskView | undefined;
  readonly sidecar?: string | undefined;
};

/** Why a command does not apply, and the command to use instead, if any. */
export type Advice = { readonly reason: string; readonly suggestion?: string };

type Adviser = (
  subject: AdviceSubject & { readonly key: string },
  session: Session,
) => Advice | undefined | Promise<Advice | undefined>;

/** Returns undefined if `command`, such as `rollout resume`, applies to the subject. */
export async function findAdvice(
  session: Session,
  command: string,
  subject: AdviceSubject,
): Promise<Advice | undefined> {
  const { namespace, name } = subject.service;
  return await advisers[command]?.({ ...subject, key: `${namespace}/${name}` }, session);
}

export function formatAdvice({ reason, suggestion }: Advice): string {
  return suggestion === undefined ? reason : `${reason}\nClosest equivalent: ${suggestion}`;
}

const hasActiveRun = ({ job }: ServiceView) => job?.runs.some(({ state }) => state === "active");

const runAgain: Adviser = ({ service, key }) => {
  if (hasActiveRun(service)) return { reason: `${key} is a job, and is running now.` };
  if (runsOnlyOnce(service.spec)) return { reason: `${key} is a job. ${runOnceAgainRemedy}` };
  if (service.job?.skipsRun) return { reason: `${key} is a job. ${withheldJobRemedy}` };
  return {
    reason: `${key} is a job: start a new run instead.`,
    suggestion: `skein job run ${key}`,
  };
};

const stop: Adviser = ({ service, task, sidecar, key }) => {
  const { job } = service;
  if (job?.schedule?.cron) {
    const reason = `${key} is a job: its schedule can be suspended, and \`skein job cancel\` ends a run.`;
    return { reason, suggestion: `skein cron suspend ${key}` };
  }
  if (job !== null) {
    return hasActiveRun(service)
      ? {
          reason: `${key} is a job: its run can be cancelled.`,
          suggestion: `skein job cancel ${key}`,
        }
      : { reason: `${key} is a job that is not running, so there is nothing to stop.` };
  }
  const reason = task ? wholeServiceNote : sidecar && formatSidecarNote(service, sidecar);
  return reason ? { reason, suggestion: `skein stop ${key}` } : undefined;
};

const start: Adviser = (subject, session) => {
  const { service, task, key } = subject;
  if (service.job?.schedule?.isSuspended) {
    return {
      reason: `${key} is a job whose schedule is suspended.`,
      suggestion: `skein cron resume ${key}`,
    };
  }
  if (service.job !== null) return runAgain(subject, session);
  return task && { reason: wholeServiceNote, suggestion: `skein start ${key}` };
};

const restart: Adviser = (subject, session) => {
  const { service, task, key } = subject;
  if (service.job !== null) return runAgain(subject, session);
  if (service.spec.isStopped)
    return { reason: `${key} is stopped.`, suggestion: `skein start ${key}` };
  if (task?.pod)
    return {
      reason: `To replace only this pod: kubectl delete pod ${task.pod} -n ${task.namespace}`,
    };
  return task && { reason: wholeServiceNote, suggestion: `skein restart ${key}` };
};

const rm: Adviser = (subject, session) => {
  const { service, task, sidecar, key } = subject;
  // Other tools recreate a removed task, so the intent is a restart.
  if (task !== undefined && service.job === null) return restart(subject, session);
  const reason = task ? wholeServiceNote : sidecar && formatSidecarNote(service, sidecar);
  return reason ? { reason, suggestion: `skein rm ${key}` } : undefined;
};

const exec: Adviser = async ({ service, task, sidecar, key }, { client, signal }) => {
  const query = { namespace: service.namespace, service: service.name };
  const tasks = task ? [task] : await client.call("listTasks", { query, signal });
  const runs = ({ status, containers }: TaskView) =>
    status === "running" &&
    containers.every((each) => each.name !== sidecar || each.status === "running");
  if (tasks.some(runs)) return undefined;
  const name = sidecar ?? task?.name ?? key;
  return { reason: `This needs a running container, and ${name} has none.` };
};

const resume: Adviser = ({ service, task, key }) =>
  service.rollout === "paused"
    ? task && { reason: wholeServiceNote, suggestion: `skein rollout resume ${key}` }
    : { reason: `No update of ${key} is paused.` };

const rollback: Adviser = async ({ service, task, key }, { client, signal }) => {
  const params = { namespace: service.namespace, name: service.name };
  const revisions = await client.call("serviceHistory", { params, signal });
  const submitted = revisions.filter(({ by }) => by === "submitted");
  const [newest] = revisions;
  const earlier = submitted.slice(newest?.by === "failed" ? 2 : 1);
  return earlier.some(
    ({ hasFailed, hasNotRun, status }) => !hasFailed && !hasNotRun && status === "kept",
  )
    ? task && { reason: wholeServiceNote, suggestion: `skein rollback ${key}` }
    : { reason: `${key} has no earlier revision to roll back to.` };
};

const advisers: Readonly<Record<string, Adviser>> = {
  stop,
  start,
  restart,
  rm,
  exec,
  rollback,
  "rollout resume": resume,
};
