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
} from "../../model/state/index.ts";

/** Lists the inbound TCP connections in the network namespace of a process. */
export type ReadCallers = (
  pid: number,
) => Promise<readonly { readonly peer: string; readonly port: number }[]>;

type Facts = { readonly state: ClusterState; readonly observations: Observations };

/** Grace period for service connections when waiting for them to close would prolong an outage. */
const shortWaitMs = 1_000;

/**
 * Whether to keep waiting for a task that gets no new traffic. Service connections may bypass the
 * proxy, so they are read from the kernel, where an idle pool looks like active work. They get only
 * a short wait if no other replica serves, since the service is down in the meantime.
 */
export async function isStillUsed(
  task: Task,
  facts: Facts,
  use: {
    /** The proxy's count: external requests, and service connections if the task has no address. */
    readonly proxied: number;
    readonly waitedMs: number;
    readonly readCallers: ReadCallers | undefined;
  },
): Promise<boolean> {
  const { proxied, waitedMs, readCallers } = use;
  const network = statusOf(facts.observations, task)?.network;
  const book = facts.state.addresses;
  if (!network?.tcp.length || book === undefined || readCallers === undefined) return proxied > 0;
  const { pid, sockets } = network;
  const callers = pid === undefined ? undefined : await readCallers(pid).catch(() => undefined);
  if (callers === undefined) return proxied > 0 || waitedMs < shortWaitMs;
  const range = parseCidr(book.range);
  const calls = callers.filter(
    ({ peer, port }) =>
      isInRange(range, peer) && (sockets?.some((own) => own.port === port) ?? true),
  ).length;
  const requests = network.address === undefined ? proxied - calls : proxied;
  const mayWait = () =>
    waitedMs < shortWaitMs || isServedByOthers(task, facts) || hasFallenAsleep(task, facts);
  return requests > 0 || (calls > 0 && mayWait());
}

/**
 * Whether the service is scaling to zero. An open connection is then a late arrival rather than an
 * idle pool, and later ones are held instead of refused.
 */
function hasFallenAsleep(task: Task, { state }: Facts): boolean {
  const service = state.services.get(task.service);
  return (
    service !== undefined &&
    autoscaleOf(service)?.min === 0 &&
    areRevisionsEquivalent(service, task.revision, service.revision)
  );
}

function isServedByOthers({ service }: Task, facts: Facts): boolean {
  return facts.state.tasks.values().some((other) => {
    if (other.service !== service || other.desired !== "running") return false;
    const status = statusOf(facts.observations, other);
    const isThere = availabilityOf(facts.observations.members.get(other.nodeId)) !== undefined;
    return isThere && status !== undefined && isServing(status);
  });
}
