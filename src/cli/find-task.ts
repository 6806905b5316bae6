import type { ServiceView, TaskView } from "../api/index.ts";
import { namespaceProblem } from "../cluster/names.ts";
import { CliError } from "./cli-error.ts";
import { withKind } from "./kinds.ts";
import { findService, type Session, servicesCalled } from "./session.ts";

/**
 * The task that a text means: `[NAMESPACE/]SERVICE`, then `.3` or `/3` for the third replica,
 * or `/ID`. Of a service alone it is the first task that runs.
 */
export async function findTask(session: Session, text: string): Promise<TaskView> {
  return (await findTasks(session, text))[0];
}

/** Of a service alone all that run; where none does, with `orEnded`, the newest that has run. */
export async function findTasks(
  session: Session,
  text: string,
  { orEnded = false } = {},
): Promise<readonly [TaskView, ...TaskView[]]> {
  const { client, signal } = session;
  const { service, task: asked } = await findNamed(session, text);
  const query = { namespace: service.namespace, service: service.name };
  const tasks = await client.call("listTasks", { query, signal });
  const running = tasks.filter(({ status }) => status === "running");
  const isAsked = ({ id, name, slot }: TaskView) =>
    asked === undefined || [id, name, String(slot)].includes(asked);
  // What is asked for by name is found though it does not run: to say so is better.
  const [first, ...others] = running.filter(isAsked);
  const ended = orEnded ? newestAtRest(tasks) : undefined;
  const found = first ?? (asked === undefined ? ended : tasks.findLast(isAsked));
  if (found !== undefined) return [found, ...(asked === undefined ? others : [])];
  const what =
    asked === undefined ? `No task of ${service.name} runs.` : `There is no task ${text}.`;
  throw new CliError("not_found", `${what} See: skein ps ${service.namespace}/${service.name}`);
}

/** One that has ended, or that is between two of its starts. */
function newestAtRest(tasks: readonly TaskView[]): TaskView | undefined {
  return tasks
    .filter(({ status, restarts }) => ["completed", "failed"].includes(status) || restarts > 0)
    .toSorted((a, b) => a.createdAt.localeCompare(b.createdAt))
    .at(-1);
}

/** The service that such a text names, and what it says of a task. */
export async function findNamed(
  session: Session,
  text: string,
): Promise<{ readonly service: ServiceView; readonly task: string | undefined }> {
  const { service, task } = await splitTaskName(session, text);
  return { service: await findService(session, service), task };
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
  const names = new Set(services.map(({ name }) => name));
  if (second === undefined) {
    const { service, task } = withSlot(first, names);
    // The tasks of `shop_web` are called as those of `web`.
    const [{ name } = { name: service }] = servicesCalled(services, service);
    return { service, task: task && name + task.slice(service.length) };
  }
  // `a/b` is a service of a namespace where there is such a one.
  const inNamespace = withSlot(second, names);
  if (names.has(inNamespace.service))
    return { ...inNamespace, service: `${first}/${inNamespace.service}` };
  return (await beginsWithKind(session, text))
    ? await splitTaskName(session, second)
    : { service: first, task: second };
}

/** As `deploy/web` does, unless a service is called `deploy`. */
async function beginsWithKind(
  { client, namespace, signal }: Session,
  text: string,
): Promise<boolean> {
  if (!withKind.test(text)) return false;
  const services = await client.call("listServices", { query: { namespace }, signal });
  return !services.some(({ name }) => text.startsWith(`${name}/`));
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
