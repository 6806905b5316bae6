// Raises a cluster of an earlier release to the lowest version at which controllers may run.
// See docs/design/consensus.md#the-start-barrier.

import { z } from "zod";
import { type Abortable, codeOf, type NodeId, startController } from "../../lib/index.ts";
import { previousRelease } from "../../lib/releases.ts";
import { isOperable, minClusterVersion } from "../../model/state/fsm/upgrade-path.ts";
import { memberStatus, membersBelowVersion, nodeName } from "../../model/state/index.ts";
import { fanOut, serveUnary, unaryProtocol } from "../../transport/index.ts";
import type { NodeContext } from "../context.ts";

/** Answered by a daemon that waits at the barrier, which publishes no report. */
const barrierProtocol = unaryProtocol({
  id: "/skein/start-barrier/1",
  request: z.undefined(),
  response: z.null(),
  timeoutMs: 3_000,
});

const pollMs = 1_000;
const maxConcurrentCalls = 32;

export type StartBarrierOptions = Pick<
  NodeContext,
  "network" | "state" | "observations" | "isLeader" | "submit" | "clock" | "logger"
> & {
  /** Called if the cluster has no service address range yet. */
  readonly chooseRange: () => Promise<string | undefined>;
};

/**
 * On the leader, proposes {@link minClusterVersion} once no older daemon runs, since such a daemon
 * would stop at that entry. Nodes that are down do not delay it.
 */
export function startBarrierLoop(options: StartBarrierOptions): AsyncDisposable {
  const { state, observations, isLeader, submit, chooseRange, clock, logger } = options;
  const ask = serveUnary(options, barrierProtocol, async () => null);

  async function listOlderDaemons({ signal }: Abortable): Promise<readonly NodeId[]> {
    const facts = { state: state.get(), observations: observations.get() };
    const { failures } = await fanOut(
      membersBelowVersion(minClusterVersion, facts).map(({ id }) => id),
      (node, call) => ask(node, undefined, call),
      { clock, concurrency: maxConcurrentCalls, signal },
    );
    const isRunning = (node: NodeId) =>
      codeOf(failures.get(node)) === "refused" ||
      memberStatus(observations.get(), node) === "alive";
    return [...failures.keys()].filter(isRunning);
  }

  async function reconcile({ signal }: Abortable): Promise<void> {
    if (!isLeader.get() || isOperable(state.get())) return;
    controller.wakeAfter(pollMs);
    if ((await listOlderDaemons({ signal })).length > 0) return;
    const addressRange = state.get().addresses ? undefined : await chooseRange();
    const range = addressRange === undefined ? {} : { addressRange };
    await submit({ kind: "raise_rules", rules: minClusterVersion, ...range }, { signal });
  }

  const controller = startController({
    watch: [isLeader],
    reconcile,
    retryMaxMs: 5_000,
    failureMessage: "cannot raise the cluster version; will retry",
    clock,
    logger,
  });
  return controller;
}

/** Says what a node with the state of an earlier release waits for, and how to end the wait. */
export function explainStartBarrier(context: Pick<NodeContext, "state" | "observations">): string {
  const [state, observations] = [context.state.get(), context.observations.get()];
  const older = membersBelowVersion(minClusterVersion, { state, observations })
    .filter(({ id }) => observations.reports.has(id) && memberStatus(observations, id) === "alive")
    .map(({ id }) => nodeName(state, id));
  const subject = `This cluster's state is from a release before ${previousRelease}, and the daemon waits to upgrade it. Containers keep running, but this node routes no traffic.`;
  if (older.length > 0)
    return `${subject} Stop the older daemon on ${older.join(", ")}, and install this release there.`;
  return `${subject} Stop every older daemon, and start this release on a majority of the voters. If those are permanently lost: skein recover`;
}
