import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import { namespaceProblem } from "../../model/state/names.ts";
import { CliError } from "./cli-error.ts";
import { companionCalled, namesOf } from "./companions.ts";
import { withKind } from "./kinds.ts";
import { findService, type Session, servicesCalled } from "./session.ts";

/** A service, and what a text says of its tasks and containers. */
export type Named = {
  readonly service: ServiceView;
  readonly task: string | undefined;
  /** Where it was called by a container of its pod that is not the main one. */
  readonly companion: string | undefined;
};

/**
 * The task that a text means: `[NAMESPACE/]SERVICE`, then `.3` or `/3` for the third replica,
 * or `/ID`. Of a service alone it is the first task that runs.
 */
export async function findTask(session: Session, text: string): Promise<TaskView> {
  return await taskOf(session, await findNamed(session, text));
}

export async function taskOf(session: Session, named: Named): Promise<TaskView> {
  return (await tasksOf(session, named))[0];
}

/** Of a service alone all that run; where none does, with `orEnded`, the newest that has run. */
export async function tasksOf(
  session: Session,
  { service, task: asked }: Named,
  { orEnded = false } = {},
): Promise<readonly [TaskView, ...TaskView[]]> {
  const { client, signal } = session;
  const query = { namespace: service.namespace, service: service.name };
  const tasks = await client.call("listTasks", { query, signal });
  const running = tasks.filter(({ status }) => status === "running");
  const see = `See: skein ps ${service.namespace}/${service.name}`;
  if (asked === undefined) {
    const first =
      (await firstInReach(session, running)) ?? (orEnded ? newestAtRest(tasks) : undefined);
    if (first !== undefined) return [first, ...running.filter((task) => task !== first)];
    const why = service.isAsleep ? "It is asleep, and the next request wakes it." : see;
    throw new CliError("not_found", `No task of ${service.name} runs. ${why}`);
  }
  const isAsked = ({ id, name, slot }: TaskView) => [id, name, String(slot)].includes(asked);
  // What is asked for by name is found though it does not run: to say so is better.
  const found = running.find(isAsked) ?? tasks.findLast(isAsked);
  if (found !== undefined) return [found];
  const name = asked.includes(".") ? asked : `${service.name}/${asked}`;
  throw new CliError("not_found", `There is no task ${name}. ${see}`);
}

/** One that has ended, or that is between two of its starts. */
function newestAtRest(tasks: readonly TaskView[]): TaskView | undefined {
  return tasks
    .filter(({ status, restarts }) => ["completed", "failed"].includes(status) || restarts > 0)
    .toSorted((a, b) => a.createdAt.localeCompare(b.createdAt))
    .at(-1);
}

/** What a machine has said last of its tasks stands for a while after it has fallen silent. */
async function firstInReach(
  { client, signal, note }: Session,
  running: readonly TaskView[],
): Promise<TaskView | undefined> {
  const [first] = running;
  if (first === undefined || running.every(({ nodeId }) => nodeId === first.nodeId)) return first;
  const [nodes, { quorum }] = await Promise.all([
    client.call("listNodes", { signal }),
    client.call("status", { signal }),
  ]);
  const inReach = nodes.filter(
    ({ isSelf, status }) => isSelf || (quorum.hasQuorum && status === "ready"),
  );
  const task = running.find(({ nodeId }) => inReach.some(({ id }) => id === nodeId)) ?? first;
  if (task !== first)
    note(`notice: ${first.node} may be out of reach, so this is ${task.name}, not ${first.name}\n`);
  return task;
}

/** The service that such a text names, and what it says of a task. */
export async function findNamed(session: Session, text: string): Promise<Named> {
  const { service: called, task } = await splitTaskName(session, text);
  const service = await findService(session, called);
  const bare = called.slice(called.indexOf("/") + 1);
  return {
    service,
    // The tasks of `shop_web`, and of a container of its pod, are called as those of `web`.
    task: task?.startsWith(`${bare}.`) ? service.name + task.slice(bare.length) : task,
    companion: companionCalled(service, called),
  };
}

/** The service that the name of a task begins with, and the task; undefined: any of it. */
export async function splitTaskName(
  session: Session,
  text: string,
): Promise<{ readonly service: string; readonly task: string | undefined }> {
  const parts = text.split("/");
  if (parts.length > 3 || parts.includes("")) {
    throw new CliError("usage", `"${text}" names no task. Write SERVICE, SERVICE/TASK or web.3`);
  }
  const [first = "", second, third] = parts;
  if (third !== undefined) return { service: `${first}/${second}`, task: third };
  if (second === undefined && !first.includes(".")) return { service: first, task: undefined };
  // Services may have names that no namespace can have.
  if (second !== undefined && namespaceProblem(first) !== undefined) {
    return { service: first, task: second };
  }
  const services = await session.client.call("listServices", {
    query: { namespace: second === undefined ? session.namespace : first },
    signal: session.signal,
  });
  const names = new Set(services.flatMap(namesOf));
  if (second === undefined) return withSlot(first, names);
  // `a/b` is a service of a namespace where there is such a one.
  const inNamespace = withSlot(second, names);
  if (names.has(inNamespace.service))
    return { ...inNamespace, service: `${first}/${inNamespace.service}` };
  const query = { namespace: session.namespace };
  const inReach = await session.client.call("listServices", { query, signal: session.signal });
  if (servicesCalled(inReach, first).length > 0) return { service: first, task: second };
  if (withKind.test(text)) return await splitTaskName(session, second);
  // There is no such thing either way. It is missed as what it most likely is.
  return /^\d+$/.test(second)
    ? { service: first, task: second }
    : { ...inNamespace, service: `${first}/${inNamespace.service}` };
}

/** `web.3`; but a service may have dots in its own name. */
function withSlot(
  text: string,
  services: ReadonlySet<string>,
): { readonly service: string; readonly task: string | undefined } {
  const dot = text.lastIndexOf(".");
  return dot < 0 || services.has(text)
    ? { service: text, task: undefined }
    : { service: text.slice(0, dot), task: text };
}
