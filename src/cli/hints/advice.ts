// Suggests the right command when one does not apply to its target, such as `stop` on a job.

import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import { inPodText } from "../session/companions.ts";
import type { Session } from "../session/session.ts";
import { wholeService } from "./alike.ts";

/** The service, task or sidecar that an argument resolves to. */
export type Subject = {
  readonly service: ServiceView;
  /** Set if a single task was named. */
  readonly task?: TaskView | undefined;
  readonly companion?: string | undefined;
};

/** Why a command does not apply, and the command to use instead, if any. */
export type Advice = { readonly why: string; readonly offer?: string };

type Adviser = (
  subject: Subject & { readonly key: string },
  session: Session,
) => Advice | undefined | Promise<Advice | undefined>;

/** Returns undefined if `command`, such as `rollout resume`, applies to the subject. */
export async function adviceOn(
  session: Session,
  command: string,
  subject: Subject,
): Promise<Advice | undefined> {
  const { namespace, name } = subject.service;
  return await advisers[command]?.({ ...subject, key: `${namespace}/${name}` }, session);
}

export function adviceText({ why, offer }: Advice): string {
  return offer === undefined ? why : `${why}\nClosest equivalent: ${offer}`;
}

const isUnderWay = ({ job }: ServiceView) => job?.runs.some(({ state }) => state === "active");

const runAgain: Adviser = ({ service, key }) =>
  isUnderWay(service)
    ? { why: `${key} is a job, and is running now.` }
    : { why: `${key} is a job: start a new run instead.`, offer: `skein job run ${key}` };

const stop: Adviser = ({ service, task, companion, key }) => {
  const { job } = service;
  if (job?.schedule) {
    const why = `${key} is a job: its schedule can be suspended, and a run ends on its own.`;
    return { why, offer: `skein cron suspend ${key}` };
  }
  if (job !== null) {
    return isUnderWay(service)
      ? { why: `${key} is a job: remove it to end its run.`, offer: `skein rm ${key}` }
      : { why: `${key} is a job that is not running, so there is nothing to stop.` };
  }
  const why = task ? wholeService : companion && inPodText(service, companion);
  return why ? { why, offer: `skein stop ${key}` } : undefined;
};

const start: Adviser = (subject, session) => {
  const { service, task, key } = subject;
  if (service.job?.schedule?.isSuspended) {
    return {
      why: `${key} is a job whose schedule is suspended.`,
      offer: `skein cron resume ${key}`,
    };
  }
  if (service.job !== null) return runAgain(subject, session);
  return task && { why: wholeService, offer: `skein start ${key}` };
};

const restart: Adviser = (subject, session) => {
  const { service, task, key } = subject;
  if (service.job !== null) return runAgain(subject, session);
  if (service.spec.isStopped) return { why: `${key} is stopped.`, offer: `skein start ${key}` };
  return task && { why: wholeService, offer: `skein restart ${key}` };
};

const rm: Adviser = (subject, session) => {
  const { service, task, companion, key } = subject;
  // Other tools recreate a removed task, so the intent is a restart.
  if (task !== undefined && service.job === null) return restart(subject, session);
  const why = task ? wholeService : companion && inPodText(service, companion);
  return why ? { why, offer: `skein rm ${key}` } : undefined;
};

const exec: Adviser = async ({ service, task, companion, key }, { client, signal }) => {
  const query = { namespace: service.namespace, service: service.name };
  const tasks = task ? [task] : await client.call("listTasks", { query, signal });
  const runs = ({ status, containers }: TaskView) =>
    status === "running" &&
    containers.every((each) => each.name !== companion || each.status === "running");
  if (tasks.some(runs)) return undefined;
  const what = companion ?? task?.name ?? key;
  return { why: `This needs a running container, and ${what} has none.` };
};

const resume: Adviser = ({ service, task, key }) =>
  service.rollout === "paused"
    ? task && { why: wholeService, offer: `skein rollout resume ${key}` }
    : { why: `No update of ${key} is paused.` };

const rollback: Adviser = async ({ service, task, key }, { client, signal }) => {
  const params = { namespace: service.namespace, name: service.name };
  const revisions = await client.call("serviceHistory", { params, signal });
  const submitted = revisions.filter(({ by }) => by === "submitted");
  const [newest] = revisions;
  const earlier = submitted.slice(newest?.by === "failed" ? 2 : 1);
  return earlier.some(
    ({ hasFailed, hasNotRun, status }) => !hasFailed && !hasNotRun && status === "kept",
  )
    ? task && { why: wholeService, offer: `skein rollback ${key}` }
    : { why: `${key} has no earlier revision to roll back to.` };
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
