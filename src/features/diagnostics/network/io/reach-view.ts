// Implements `skein why --to`: predicts a connection, probes it from the source tasks, and explains
// the result.

import { ApiError, type ReachTarget, type ReachView } from "../../../../api/contract/index.ts";
import type { ClusterFacts } from "../../../../api/views/service-views.ts";
import { type ServiceKey, taskId } from "../../../../lib/index.ts";
import { listHostAliases } from "../../../../model/spec/service-queries.ts";
import {
  fullTaskName,
  nodeName,
  statusOf,
  type Task,
  taskName,
  tasksOf,
} from "../../../../model/state/index.ts";
import { targetPortOf } from "../../../../proxy/discovery/index.ts";
import { findInDirectory } from "../network-handlers.ts";
import {
  type DestinationReport,
  explainConnection,
  formatProbeResult,
  type SourceReport,
} from "./explain-connection.ts";
import {
  type ConnectionPrediction,
  type ConnectionQuery,
  isIpv4Literal,
  predictConnection,
} from "./predict-connection.ts";
import { maxProbeHoldMs, type ProbeNode } from "./probe-protocol.ts";

/** This node's view of the cluster, and its client for remote probes. */
export type ProbeContext = Pick<ClusterFacts, "self" | "state" | "observations"> & {
  readonly probeNode: ProbeNode;
  readonly signal: AbortSignal;
};

/** Applies to each end of the connection. */
const maxProbedNodes = 16;
/** The proxy fails over to the next node within this time. */
const failoverMs = 1_500;

/**
 * Checks whether a service or one of its tasks can reach a target, by policy and by a real
 * connection.
 */
export async function checkReachability(
  context: ProbeContext,
  from: { readonly service: ServiceKey; readonly task?: string | undefined },
  requested: ReachTarget,
): Promise<ReachView> {
  const { state, observations } = context;
  const { directory, service } = findInDirectory(context, from.service);
  const only = from.task === undefined ? undefined : state.tasks.get(taskId(from.task));
  if (from.task !== undefined && only?.service !== from.service) {
    throw new ApiError("not_found", `Task ${from.task} not found. See: skein ps ${from.service}`);
  }
  const host = lookUpHostsFile(context, from.service, requested.host) ?? requested.host;
  const query: ConnectionQuery = {
    state,
    observations,
    directory,
    from: service,
    target: { ...requested, host },
  };
  const expected = predictConnection(query);
  const target = { ...query.target, port: requested.port ?? expected.port };
  const sourceTasks = pickSourceTasks(context, only ? [only] : tasksOf(state, from.service));
  const [destinations, sources] = await Promise.all([
    probeDestinations(context, expected, target),
    Promise.all(sourceTasks.map((task) => probeSource(context, task, { expected, target }))),
  ]);
  const verdicts = (sources.length === 0 ? [undefined] : sources).map((source) => {
    const { cause, message, remedy } = explainConnection(query, {
      expected,
      destinations,
      ...(source && { source }),
    });
    const {
      task = null,
      node = null,
      probed,
      untried = "it has no running container with a network",
    } = source ?? {};
    const hostsNote =
      host === requested.host ? "" : `Its /etc/hosts maps ${requested.host} to ${host}. `;
    const probeSummary = probed === undefined ? untried : formatProbeResult(probed, target.port);
    return {
      task,
      node,
      cause,
      message: hostsNote + message,
      remedy,
      isTried: probed !== undefined,
      trial: probeSummary,
    };
  });
  return {
    from: only ? fullTaskName(state, only) : from.service,
    to: `${requested.host}${requested.port ? `:${requested.port}` : ""}${requested.protocol === "udp" ? "/udp" : ""}`,
    reaches: verdicts.every(({ cause }) => cause === null),
    verdicts,
  };
}

/** Looks up a name in the task's /etc/hosts, which takes precedence over DNS. */
function lookUpHostsFile(
  { state }: ProbeContext,
  service: ServiceKey,
  host: string,
): string | undefined {
  const template = state.services.get(service)?.spec.template;
  const extra = template ? listHostAliases(template) : [];
  const { address } =
    [{ host: "localhost", address: "127.0.0.1" }, ...extra].find(
      (entry) => entry.host.toLowerCase() === host.toLowerCase(),
    ) ?? {};
  if (address === undefined || isIpv4Literal(address)) return address;
  throw new ApiError(
    "invalid",
    `${template?.sandbox ? "hostAliases" : "extra_hosts"} of ${service} maps ${host} to ${address}, but only IPv4 addresses can be probed. Pass one with --to`,
  );
}

/** Picks one task per node and discovery state, since the others would give the same result. */
function pickSourceTasks({ observations }: ProbeContext, tasks: readonly Task[]): readonly Task[] {
  const kinds = new Map<string, Task>();
  for (const task of tasks.toSorted((a, b) => a.slot - b.slot)) {
    const network = statusOf(observations, task)?.network;
    const kind = `${task.nodeId} ${network?.hasNames}`;
    if (task.desired === "running" && network && !kinds.has(kind)) kinds.set(kind, task);
  }
  return [...kinds.values()].slice(0, maxProbedNodes);
}

async function probeSource(
  { state, observations, probeNode, signal }: ProbeContext,
  task: Task,
  { expected, target }: { readonly expected: ConnectionPrediction; readonly target: ReachTarget },
): Promise<SourceReport & { readonly task: string }> {
  const hasNames = statusOf(observations, task)?.network?.hasNames === true;
  const isProcess = observations.reports.get(task.nodeId)?.runtime === "process";
  const source = {
    task: taskName(state, task),
    node: nodeName(state, task.nodeId),
    hasNames,
    isProcess,
  };
  const unreachable = { ...source, untried: "its node is unreachable" };
  // A quick request first, so that an unreachable node does not cost the long probe timeout.
  const first = await probeNode(task.nodeId, { kind: "names" }, signal);
  if (first === undefined) return unreachable;
  if (!hasNames && !isIpv4Literal(target.host)) {
    return { ...source, ...first, untried: "it does not use the cluster's DNS resolver" };
  }
  const nodeCount = new Set(expected.tasks?.map(({ nodeId }) => nodeId)).size;
  const holdMs = Math.min(maxProbeHoldMs, 500 + nodeCount * failoverMs);
  const report = await probeNode(
    task.nodeId,
    { kind: "call", task: task.id, target, holdMs },
    signal,
  );
  return report === undefined ? unreachable : { ...source, ...report };
}

function probeDestinations(
  { probeNode, signal }: ProbeContext,
  { tasks = [] }: ConnectionPrediction,
  target: ReachTarget,
): Promise<readonly DestinationReport[]> {
  const byNode = [...new Map(tasks.map((task) => [task.nodeId, task]))].slice(0, maxProbedNodes);
  return Promise.all(
    byNode.map(async ([node, task]) => {
      const own = {
        ...target,
        port: target.port && targetPortOf(task, target.protocol, target.port),
      };
      return {
        node,
        ...(await probeNode(node, { kind: "listener", task: task.id, target: own }, signal)),
      };
    }),
  );
}
