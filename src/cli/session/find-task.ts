// Resolves arguments such as `web`, `shop/web.3` or `web/ID` to services and tasks.

import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import { codeOf } from "../../lib/errors.ts";
import { validateNamespaceName } from "../../model/state/validate-names.ts";
import { CliError } from "./cli-error.ts";
import { kindPrefixPattern } from "./kind-prefix.ts";
import { matchServices, outsideProjectError, resolveService, type Session } from "./session.ts";
import { findSidecar, serviceNamesOf } from "./sidecars.ts";

/** A service with the task and sidecar that an argument selects. */
export type TaskSelector = {
  readonly service: ServiceView;
  readonly task: string | undefined;
  /** Set if the argument named a sidecar instead of the service. */
  readonly sidecar: string | undefined;
};

/**
 * Resolves `[NAMESPACE/]SERVICE`, optionally followed by `.3`, `/3` or `/ID`. A service alone
 * selects its first running task.
 */
export async function findTask(session: Session, text: string): Promise<TaskView> {
  return await selectTask(session, await resolveTaskSelector(session, text));
}

export async function selectTask(session: Session, selector: TaskSelector): Promise<TaskView> {
  return (await selectTasks(session, selector))[0];
}

/** A service alone selects all its running tasks or, with `orEnded`, else the newest exited one. */
export async function selectTasks(
  session: Session,
  { service, task: requested }: TaskSelector,
  { orEnded = false } = {},
): Promise<readonly [TaskView, ...TaskView[]]> {
  const { client, signal } = session;
  const query = { namespace: service.namespace, service: service.name };
  const tasks = await client.call("listTasks", { query, signal });
  const running = tasks.filter(({ status }) => status === "running");
  const see = `See: skein ps ${service.namespace}/${service.name}`;
  if (requested === undefined) {
    const first =
      (await findFirstReachable(session, running)) ??
      (orEnded ? findNewestExited(tasks) : undefined);
    if (first !== undefined) return [first, ...running.filter((task) => task !== first)];
    const hint = service.isAsleep ? "It is asleep, and the next request wakes it." : see;
    throw new CliError("not_found", `${service.name} has no running task. ${hint}`);
  }
  const isRequested = ({ id, name, slot }: TaskView) =>
    [id, name, String(slot)].includes(requested);
  // Also return a named task that is not running, so that the caller can report its status.
  const found = running.find(isRequested) ?? tasks.findLast(isRequested);
  if (found !== undefined) return [found];
  const name = requested.includes(".") ? requested : `${service.name}/${requested}`;
  throw new CliError("not_found", `There is no task ${name}. ${see}`);
}

/** Returns the newest task that has exited or is between restarts. */
function findNewestExited(tasks: readonly TaskView[]): TaskView | undefined {
  return tasks
    .filter(({ status, restarts }) => ["completed", "failed"].includes(status) || restarts > 0)
    .toSorted((a, b) => a.createdAt.localeCompare(b.createdAt))
    .at(-1);
}

/** Prefers a task on a reachable node. An unreachable node's tasks look running for a while. */
async function findFirstReachable(
  { client, signal, note }: Session,
  running: readonly TaskView[],
): Promise<TaskView | undefined> {
  const [first] = running;
  if (first === undefined || running.every(({ nodeId }) => nodeId === first.nodeId)) return first;
  const [nodes, { quorum }] = await Promise.all([
    client.call("listNodes", { signal }),
    client.call("status", { signal }),
  ]);
  const candidates = nodes.filter(
    ({ isSelf, status }) => isSelf || (quorum.hasQuorum && status === "ready"),
  );
  const task = running.find(({ nodeId }) => candidates.some(({ id }) => id === nodeId)) ?? first;
  if (task !== first)
    note(
      `notice: ${first.node} may be unreachable, so using ${task.name} instead of ${first.name}\n`,
    );
  return task;
}

/** Resolves an argument to its service, task name and sidecar. */
export async function resolveTaskSelector(session: Session, text: string): Promise<TaskSelector> {
  try {
    return await resolveByService(session, text);
  } catch (error) {
    const pod = codeOf(error) === "not_found" && (await resolvePod(session, text));
    if (pod) return pod;
    throw error;
  }
}

/** For commands that may change a task: checks the kind in `job/web`. A Service fronts any kind. */
export async function resolveTaskTarget(session: Session, text: string): Promise<TaskSelector> {
  const named = await resolveTaskSelector(session, text);
  const [, workloadKind] = kindPrefixPattern.exec(text) ?? [];
  const { namespace, name } = named.service;
  if (!workloadKind || workloadKind === namespace || named.task || /^(?:svc|service)/.test(text))
    return named;
  const service = await resolveService({ ...session, workloadKind }, `${namespace}/${name}`);
  return { ...named, service };
}

/** Resolves `[NAMESPACE/]POD` or `pod/POD`. */
export async function resolvePod(
  session: Session,
  text: string,
): Promise<TaskSelector | undefined> {
  const [, namespace = session.namespace, name] =
    /^(?:(?:pods?|po)\/|([a-z\d-]+)\/)?([^/]+-[^/]+)$/.exec(text) ?? [];
  if (name === undefined) return undefined;
  const tasks = await session.client.call("listTasks", {
    query: { namespace },
    signal: session.signal,
  });
  const named = tasks.filter(({ pod }) => pod === name);
  const isBare = namespace === undefined && named.length > 0;
  const project = isBare ? await session.projectToChange?.() : undefined;
  const found = named.filter((task) => project === undefined || task.namespace === project);
  if (project !== undefined && found.length === 0) {
    const others = named.map((task) => ({ namespace: task.namespace, name }));
    throw outsideProjectError(`pod "${name}"`, project, others);
  }
  const namespaces = [...new Set(found.map((each) => each.namespace))];
  if (namespaces.length > 1)
    throw new CliError(
      "usage",
      `Pod "${name}" exists in several namespaces (${namespaces.join(", ")}). Select one with -n`,
    );
  const task = found.at(-1);
  if (task === undefined) return undefined;
  // The pods of a rollout, or the attempts of a job, share their slot's name.
  const isShared = tasks.some(
    (each) => each.namespace === task.namespace && each.name === task.name && each.pod !== name,
  );
  const service = await resolveService(session, `${task.namespace}/${task.service}`);
  return { service, task: isShared ? task.id : task.name, sidecar: undefined };
}

async function resolveByService(session: Session, text: string): Promise<TaskSelector> {
  const { service: serviceName, task } = await splitTaskName(session, text);
  const service = await resolveService(session, serviceName);
  const bare = serviceName.slice(serviceName.indexOf("/") + 1);
  return {
    service,
    // Tasks are named after `web`, even if it was found as `shop_web` or by a sidecar.
    task: task?.startsWith(`${bare}.`) ? service.name + task.slice(bare.length) : task,
    sidecar: findSidecar(service, serviceName),
  };
}

/** Splits an argument into service and task. An undefined task means any. */
export async function splitTaskName(
  session: Session,
  text: string,
): Promise<{ readonly service: string; readonly task: string | undefined }> {
  const parts = text.split("/");
  if (parts.length > 3 || parts.includes("")) {
    throw new CliError(
      "usage",
      `Invalid task name "${text}". Write SERVICE, SERVICE/TASK or web.3`,
    );
  }
  const [first = "", second, third] = parts;
  if (third !== undefined) return { service: `${first}/${second}`, task: third };
  if (second === undefined && !first.includes(".")) return { service: first, task: undefined };
  // Some valid service names are not valid namespaces.
  if (second !== undefined && validateNamespaceName(first) !== undefined) {
    return { service: first, task: second };
  }
  const services = await session.client.call("listServices", {
    query: { namespace: second === undefined ? session.namespace : first },
    signal: session.signal,
  });
  const names = new Set(services.flatMap(serviceNamesOf));
  if (second === undefined) return splitSlot(first, names);
  // Prefer reading `a/b` as NAMESPACE/SERVICE if that exists.
  const inNamespace = splitSlot(second, names);
  if (names.has(inNamespace.service))
    return { ...inNamespace, service: `${first}/${inNamespace.service}` };
  const query = { namespace: session.namespace };
  const candidates = await session.client.call("listServices", { query, signal: session.signal });
  if (matchServices(candidates, first).length > 0) return { service: first, task: second };
  if (kindPrefixPattern.test(text)) return await splitTaskName(session, second);
  // Neither reading exists. Pick the likelier one for the error message.
  return /^\d+$/.test(second)
    ? { service: first, task: second }
    : { ...inNamespace, service: `${first}/${inNamespace.service}` };
}

/** Splits `web.3`, unless the dot is part of a service name. */
function splitSlot(
  text: string,
  services: ReadonlySet<string>,
): { readonly service: string; readonly task: string | undefined } {
  const dot = text.lastIndexOf(".");
  return dot < 0 || services.has(text)
    ? { service: text, task: undefined }
    : { service: text.slice(0, dot), task: text };
}
