import {
  autoscaleOf,
  type ClusterState,
  isAlike,
  isInRange,
  isServing,
  type Observations,
  rangeOf,
  standingOf,
  statusOf,
  type Task,
} from "../../model/state/index.ts";

/** The open TCP connections to listeners in the network of a process. */
export type ReadCallers = (
  pid: number,
) => Promise<readonly { readonly peer: string; readonly port: number }[]>;

type Facts = { readonly state: ClusterState; readonly observations: Observations };

/** For calls under way, where it would do harm to wait until their connections are closed. */
const shortWaitMs = 1_000;

/**
 * Whether a task that gets nothing new is still waited for. Calls of other services may pass no
 * proxy, so the kernel is asked for them. It cannot tell an idle pool from work: where nobody else
 * serves, each moment of waiting is one in which the service is away.
 */
export async function isStillUsed(
  task: Task,
  facts: Facts,
  use: {
    /** What the proxy counts: requests from outside, and calls where the task has no address. */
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
  const range = rangeOf(book.range);
  const calls = callers.filter(
    ({ peer, port }) =>
      isInRange(range, peer) && (sockets?.some((own) => own.port === port) ?? true),
  ).length;
  const requests = network.address === undefined ? proxied - calls : proxied;
  const mayWait = () =>
    waitedMs < shortWaitMs || isServedByOthers(task, facts) || hasFallenAsleep(task, facts);
  return requests > 0 || (calls > 0 && mayWait());
}

/** Then a call has come at the last moment and is no idle pool; later ones are held, not refused. */
function hasFallenAsleep(task: Task, { state }: Facts): boolean {
  const service = state.services.get(task.service);
  return (
    service !== undefined &&
    autoscaleOf(service)?.min === 0 &&
    isAlike(service, task.revision, service.revision)
  );
}

function isServedByOthers({ service }: Task, facts: Facts): boolean {
  return facts.state.tasks.values().some((other) => {
    if (other.service !== service || other.desired !== "running") return false;
    const status = statusOf(facts.observations, other);
    const isThere = standingOf(facts.observations.members.get(other.nodeId)) !== undefined;
    return isThere && status !== undefined && isServing(status);
  });
}
