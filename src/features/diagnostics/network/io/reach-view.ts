// Implements `skein why --to`: predicts a connection, probes it from the source tasks, and explains
// the result.

import { ApiError, type ReachTarget, type ReachView } from "../../../../api/contract/index.ts";
import type { ClusterFacts } from "../../../../api/views/views-of-state.ts";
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

/** This node's view of the cluster, and its client for remote probes. */
export type Inquiry = Pick<ClusterFacts, "self" | "state" | "observations"> & {
  readonly visit: Visit;
  readonly signal: AbortSignal;
};

/** Applies to each end of the connection. */
const maxVisited = 16;
/** The proxy fails over to the next node within this time. */
const perMachineMs = 1_500;

/**
 * Checks whether a service or one of its tasks can reach a target, by policy and by a real
 * connection.
 */
export async function reachView(
  inquiry: Inquiry,
  from: { readonly service: ServiceKey; readonly task?: string | undefined },
  asked: ReachTarget,
): Promise<ReachView> {
  const { state, observations } = inquiry;
  const { directory, service } = findInDirectory(inquiry, from.service);
  const only = from.task === undefined ? undefined : state.tasks.get(taskId(from.task));
  if (from.task !== undefined && only?.service !== from.service) {
    throw new ApiError("not_found", `Task ${from.task} not found. See: skein ps ${from.service}`);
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
      untried = "it has no running container with a network",
    } = near ?? {};
    const byHosts = host === asked.host ? "" : `Its /etc/hosts maps ${asked.host} to ${host}. `;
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

/** Looks up a name in the task's /etc/hosts, which takes precedence over DNS. */
function hostsEntry({ state }: Inquiry, service: ServiceKey, host: string): string | undefined {
  const extra = state.services.get(service)?.spec.template.engine?.extraHosts ?? [];
  const { address } =
    [{ host: "localhost", address: "127.0.0.1" }, ...extra].find(
      (entry) => entry.host.toLowerCase() === host.toLowerCase(),
    ) ?? {};
  if (address === undefined || isAddress(address)) return address;
  throw new ApiError(
    "invalid",
    `extra_hosts of ${service} maps ${host} to ${address}, but only IPv4 addresses can be probed. Pass one with --to`,
  );
}

/** Picks one task per node and discovery state, since the others would give the same result. */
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
  { expected, target }: { readonly expected: Expectation; readonly target: ReachTarget },
): Promise<NearEnd & { readonly task: string }> {
  const hasNames = statusOf(observations, task)?.network?.hasNames === true;
  const isProcess = observations.reports.get(task.nodeId)?.runtime === "process";
  const who = {
    task: taskName(state, task),
    node: nodeName(state, task.nodeId),
    hasNames,
    isProcess,
  };
  const silent = { ...who, untried: "its node is unreachable" };
  // A quick request first, so that an unreachable node does not cost the long probe timeout.
  const first = await visit(task.nodeId, { kind: "names" }, signal);
  if (first === undefined) return silent;
  if (!hasNames && !isAddress(target.host)) {
    return { ...who, ...first, untried: "it does not use the cluster's DNS resolver" };
  }
  const machines = new Set(expected.tasks?.map(({ nodeId }) => nodeId)).size;
  const holdMs = Math.min(maxHoldMs, 500 + machines * perMachineMs);
  const sight = await visit(task.nodeId, { kind: "call", task: task.id, target, holdMs }, signal);
  return sight === undefined ? silent : { ...who, ...sight };
}

function farEnds(
  { visit, signal }: Inquiry,
  { tasks = [] }: Expectation,
  target: ReachTarget,
): Promise<readonly FarEnd[]> {
  const byNode = [...new Map(tasks.map(({ nodeId, id }) => [nodeId, id]))].slice(0, maxVisited);
  return Promise.all(
    byNode.map(async ([node, task]) => ({
      node,
      ...(await visit(node, { kind: "listener", task, target }, signal)),
    })),
  );
}
