// Decides whether a draining task still has requests or service connections to wait for.

import {
  areRevisionsEquivalent,
  autoscaleOf,
  availabilityOf,
  type ClusterState,
  isInRange,
  isServing,
  type Observations,
  parseCidr,
  statusOf,
  type Task,
  tasksOf,
} from "../../model/state/index.ts";

/** Lists the inbound TCP connections in the network namespace of a process. */
export type ReadInboundConnections = (
  pid: number,
) => Promise<readonly { readonly peer: string; readonly port: number }[]>;

type DrainInputs = { readonly state: ClusterState; readonly observations: Observations };

/** Grace period for service connections when waiting for them to close would prolong an outage. */
const shortWaitMs = 1_000;

/**
 * Whether to keep waiting for a task that gets no new traffic. Service connections may bypass the
 * proxy, so they are read from the kernel, where an idle pool looks like active work. They get only
 * a short wait if no other replica serves, since the service is down in the meantime.
 */
export async function isStillUsed(
  task: Task,
  inputs: DrainInputs,
  usage: {
    /** The proxy's count: external requests, and service connections if the task has no address. */
    readonly proxied: number;
    readonly waitedMs: number;
    readonly readConnections: ReadInboundConnections | undefined;
  },
): Promise<boolean> {
  const { proxied, waitedMs, readConnections } = usage;
  const network = statusOf(inputs.observations, task)?.network;
  const addresses = inputs.state.addresses;
  if (!network?.tcp.length || addresses === undefined || readConnections === undefined)
    return proxied > 0;
  const { pid, sockets } = network;
  const inbound = pid === undefined ? undefined : await readConnections(pid).catch(() => undefined);
  if (inbound === undefined) return proxied > 0 || waitedMs < shortWaitMs;
  const range = parseCidr(addresses.range);
  const connections = inbound.filter(
    ({ peer, port }) =>
      isInRange(range, peer) && (sockets?.some((own) => own.port === port) ?? true),
  ).length;
  const requests = network.address === undefined ? proxied - connections : proxied;
  const mayWait = () =>
    waitedMs < shortWaitMs || isServedByOthers(task, inputs) || isScalingToZero(task, inputs);
  return requests > 0 || (connections > 0 && mayWait());
}

/**
 * Whether the service is scaling to zero. An open connection is then a late arrival rather than an
 * idle pool, and later ones are held instead of refused.
 */
function isScalingToZero(task: Task, { state }: DrainInputs): boolean {
  const service = state.services.get(task.service);
  return (
    service !== undefined &&
    autoscaleOf(service)?.min === 0 &&
    areRevisionsEquivalent(service, task.revision, service.revision)
  );
}

function isServedByOthers({ service }: Task, inputs: DrainInputs): boolean {
  return tasksOf(inputs.state, service).some((other) => {
    if (other.desired !== "running") return false;
    const status = statusOf(inputs.observations, other);
    const isReachable = availabilityOf(inputs.observations.members.get(other.nodeId)) !== undefined;
    return isReachable && status !== undefined && isServing(status);
  });
}
