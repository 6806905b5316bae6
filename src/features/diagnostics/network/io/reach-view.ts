import { ApiError, type ReachView, type Target } from "../../../../api/contract/index.ts";
import type { Facts } from "../../../../api/views/views-of-state.ts";
import { type ServiceKey, taskId } from "../../../../lib/index.ts";
import {
  fullTaskName,
  nodeName,
  statusOf,
  type Task,
  taskName,
  tasksOf,
} from "../../../../model/state/index.ts";
import { findInDirectory } from "../network-handlers.ts";
import { type Expectation, expectCall, isAddress, type Question } from "./expect-call.ts";
import { explainCall, type FarEnd, type NearEnd, probedText } from "./explain-call.ts";
import { maxHoldMs, type Visit } from "./visits.ts";

/** What this node knows, and how it asks the others. */
export type Inquiry = Pick<Facts, "self" | "state" | "observations"> & {
  readonly visit: Visit;
  readonly signal: AbortSignal;
};

/** At either end of a call. */
const maxVisited = 16;
/** A proxy gives a machine up within this, and tries the next. */
const perMachineMs = 1_500;

/** Whether a service, or one task of it, reaches a target: by the rules, and by a real call. */
export async function reachView(
  inquiry: Inquiry,
  from: { readonly service: ServiceKey; readonly task?: string | undefined },
  asked: Target,
): Promise<ReachView> {
  const { state, observations } = inquiry;
  const { directory, service } = findInDirectory(inquiry, from.service);
  const only = from.task === undefined ? undefined : state.tasks.get(taskId(from.task));
  if (from.task !== undefined && only?.service !== from.service) {
    throw new ApiError("not_found", `There is no task ${from.task}. See: skein ps ${from.service}`);
  }
  const host = hostsEntry(inquiry, from.service, asked.host) ?? asked.host;
  const question: Question = {
    state,
    observations,
    directory,
    from: service,
    target: { ...asked, host },
  };
  const expected = expectCall(question);
  const target = { ...question.target, port: asked.port ?? expected.port };
  const callers = callersAmong(inquiry, only ? [only] : tasksOf(state, from.service));
  const [far, nears] = await Promise.all([
    farEnds(inquiry, expected, target),
    Promise.all(callers.map((task) => nearEnd(inquiry, task, { expected, target }))),
  ]);
  const verdicts = (nears.length === 0 ? [undefined] : nears).map((near) => {
    const { cause, message, remedy } = explainCall(question, {
      expected,
      far,
      ...(near && { near }),
    });
    const {
      task = null,
      node = null,
      probed,
      untried = "no container of it runs with a network",
    } = near ?? {};
    const byHosts = host === asked.host ? "" : `In its /etc/hosts ${asked.host} is ${host}. `;
    const trial = probed === undefined ? untried : probedText(probed, target.port);
    return {
      task,
      node,
      cause,
      message: byHosts + message,
      remedy,
      isTried: probed !== undefined,
      trial,
    };
  });
  return {
    from: only ? fullTaskName(state, only) : from.service,
    to: `${asked.host}${asked.port ? `:${asked.port}` : ""}${asked.protocol === "udp" ? "/udp" : ""}`,
    reaches: verdicts.every(({ cause }) => cause === null),
    verdicts,
  };
}

/** For these names a program asks no resolver. */
function hostsEntry({ state }: Inquiry, service: ServiceKey, host: string): string | undefined {
  const extra = state.services.get(service)?.spec.template.engine?.extraHosts ?? [];
  const { address } =
    [{ host: "localhost", address: "127.0.0.1" }, ...extra].find(
      (entry) => entry.host.toLowerCase() === host.toLowerCase(),
    ) ?? {};
  if (address === undefined || isAddress(address)) return address;
  throw new ApiError(
    "invalid",
    `By extra_hosts of ${service}, ${host} is ${address}. Only IPv4 addresses can be tried: name one with --to`,
  );
}

/** One of those that fare alike. */
function callersAmong({ observations }: Inquiry, tasks: readonly Task[]): readonly Task[] {
  const kinds = new Map<string, Task>();
  for (const task of tasks.toSorted((a, b) => a.slot - b.slot)) {
    const network = statusOf(observations, task)?.network;
    const kind = `${task.nodeId} ${network?.hasNames}`;
    if (task.desired === "running" && network && !kinds.has(kind)) kinds.set(kind, task);
  }
  return [...kinds.values()].slice(0, maxVisited);
}

async function nearEnd(
  { state, observations, visit, signal }: Inquiry,
  task: Task,
  { expected, target }: { readonly expected: Expectation; readonly target: Target },
): Promise<NearEnd & { readonly task: string }> {
  const hasNames = statusOf(observations, task)?.network?.hasNames === true;
  const isProcess = observations.reports.get(task.nodeId)?.runtime === "process";
  const who = {
    task: taskName(state, task),
    node: nodeName(state, task.nodeId),
    hasNames,
    isProcess,
  };
  const silent = { ...who, untried: "its machine does not answer" };
  // A call is waited for much longer than a machine that is silent deserves.
  const first = await visit(task.nodeId, { kind: "names" }, signal);
  if (first === undefined) return silent;
  if (!hasNames && !isAddress(target.host)) {
    return { ...who, ...first, untried: "it does not ask the resolver of the cluster" };
  }
  const machines = new Set(expected.tasks?.map(({ nodeId }) => nodeId)).size;
  const holdMs = Math.min(maxHoldMs, 500 + machines * perMachineMs);
  const sight = await visit(task.nodeId, { kind: "call", task: task.id, target, holdMs }, signal);
  return sight === undefined ? silent : { ...who, ...sight };
}

function farEnds(
  { visit, signal }: Inquiry,
  { tasks = [] }: Expectation,
  target: Target,
): Promise<readonly FarEnd[]> {
  const byNode = [...new Map(tasks.map(({ nodeId, id }) => [nodeId, id]))].slice(0, maxVisited);
  return Promise.all(
    byNode.map(async ([node, task]) => ({
      node,
      ...(await visit(node, { kind: "listener", task, target }, signal)),
    })),
  );
}
