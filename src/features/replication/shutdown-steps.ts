// Replication's part in the planned shutdown of this node.

import { type Abortable, messageOf, type NodeId } from "../../lib/index.ts";
import {
  isServing,
  memberStatus,
  statusOf,
  type TaskStatus,
  tasksWithVolumes,
} from "../../model/state/index.ts";
import { isDownStatus } from "../../model/state/observations.ts";
import { listStrandedGroups } from "../../model/state/replication/daemon-stop.ts";
import { mountsWithoutTask } from "../../model/state/replication/evacuation.ts";
import { updateGroup } from "../../model/state/replication/group-commands.ts";
import { describeGroup, groupsOf } from "../../model/state/replication/groups.ts";
import type { VolumeGroup } from "../../model/state/replication/volume-group.ts";
import type { NodeContext } from "../../node/context.ts";
import type { ShutdownStep } from "../../node/shutdown/host-shutdown.ts";
import { chooseHandoverTarget, findTargetWithCopy } from "./planner/plan-handover.ts";
import type { Cluster } from "./planner/plan-input.ts";
import type { Replicator } from "./replicator/replicator.ts";
import { isCandidate, roleOf } from "./replicator/rules.ts";

type Context = Pick<NodeContext, "self" | "state" | "observations" | "submit" | "clock" | "logger">;

const pollMs = 200;
/** How long a primary waits for a usable standby. One that has just booted needs a moment. */
const standbyWaitMs = 5_000;
/** How long moved tasks get to start, for which they may need this node's vote and images. */
const startWaitMs = 20_000;
/** How long they get to become ready before only the daemon stops. It fits the step's time limit. */
const readyWaitMs = 60_000;
/** The time in which a change of a task reaches this node's proxy. */
const routesMs = 1_000;

export function createShutdownSteps(
  context: Context,
  replicator: Pick<Replicator, "flush">,
): readonly ShutdownStep[] {
  return [
    {
      stage: "handover",
      name: "hand over volumes",
      run: (options) => awaitHandovers(context, options),
    },
    {
      stage: "flush",
      name: "send the last snapshots",
      run: (options) => sendLastSnapshots(context, replicator, options),
    },
    {
      stage: "release",
      name: "move the volumes that cannot stay",
      run: async ({ stop = "absence", signal }) => {
        const groups = listStrandedGroups(context.state.get(), context.self, stop);
        await Promise.all(groups.map(({ id }) => moveAway(context, id, { signal })));
      },
    },
  ];
}

/**
 * Waits until the moved tasks serve. A proxy that stays behind keeps its last routes, which must
 * lead to them.
 */
async function moveAway(context: Context, id: string, options: Abortable): Promise<void> {
  const { self, state, observations, submit, clock, logger } = context;
  const readCluster = () => ({ state: state.get(), observations: observations.get() });
  const waitFor = async (isDone: (group: VolumeGroup) => boolean) => {
    for (;;) {
      const group = groupsOf(state.get()).get(id);
      if (group === undefined || isDone(group)) return group;
      await clock.sleep(pollMs, options);
    }
  };

  const before = await waitFor((group) => !isInOperation(group, self));
  if (before?.primary !== self) return;
  const to = findTargetWithCopy(readCluster(), before);
  const outcome =
    to &&
    (await submit(updateGroup(before, { kind: "begin", request: { kind: "move", to } }), options));
  const after =
    outcome?.kind === "accepted"
      ? await waitFor((group) => group.outcome?.id !== before.outcome?.id)
      : before;
  if (after?.primary === self)
    return logger.warn(
      { group: describeGroup(after) },
      "no standby took over; its tasks are down until this daemon starts again",
    );
  const deadlineMs = clock.monotonic() + readyWaitMs;
  await waitFor(
    (group) => hasResumed(readCluster(), group, isServing) || clock.monotonic() > deadlineMs,
  );
  await clock.sleep(routesMs, options);
}

/** The leader's planner begins the moves. This only keeps the node up for them. */
async function awaitHandovers(context: Context, options: Abortable): Promise<void> {
  const { self, state, observations, clock } = context;
  const owned = new Set<string>();
  let busyAtMs = clock.monotonic();
  for (;;) {
    const cluster = { state: state.get(), observations: observations.get() };
    const groups = [...groupsOf(cluster.state).values()];
    const staying = groups.filter((group) => isReplicatedPrimary(group, self));
    for (const { id } of staying) owned.add(id);
    const moved = groups.filter(({ id, primary }) => owned.has(id) && primary !== self);

    const isBusy =
      groups.some((group) => isInOperation(group, self)) ||
      staying.some((group) => chooseHandoverTarget(cluster, group) !== undefined);
    if (isBusy) busyAtMs = clock.monotonic();
    const idleMs = clock.monotonic() - busyAtMs;
    const awaitsStandby = staying.length > 0 && idleMs < standbyWaitMs;
    const awaitsStart =
      moved.some((group) => !hasResumed(cluster, group, isRunning)) && idleMs < startWaitMs;
    if (!isBusy && !awaitsStandby && !awaitsStart) return;
    await clock.sleep(pollMs, options);
  }
}

function isReplicatedPrimary(group: VolumeGroup, node: NodeId): boolean {
  return roleOf(group, node) === "primary" && group.standbys.length > 0;
}

function isInOperation(group: VolumeGroup, node: NodeId): boolean {
  return group.operation !== undefined && (group.primary === node || isCandidate(group, node));
}

function isRunning({ phase }: TaskStatus): boolean {
  return phase === "running";
}

function hasResumed(
  { state, observations }: Cluster,
  group: VolumeGroup,
  isUp: (status: TaskStatus) => boolean,
): boolean {
  const { isActive, volumes, primary } = group;
  if (!isActive || mountsWithoutTask(state, group).length > 0) return false;
  return tasksWithVolumes(state, { volumes, nodes: [primary] })
    .filter(({ desired, result }) => desired === "running" && result === undefined)
    .map((task) => statusOf(observations, task))
    .every((status) => status !== undefined && isUp(status));
}

/** Lets a failover lose nothing, should this node not return. It needs no quorum. */
async function sendLastSnapshots(
  { self, state, observations, logger }: Context,
  replicator: Pick<Replicator, "flush">,
  options: Abortable,
): Promise<void> {
  async function send(group: VolumeGroup, standby: NodeId): Promise<void> {
    const status = memberStatus(observations.get(), standby);
    if (isDownStatus(status)) return;
    try {
      await replicator.flush(group.id, standby, options);
    } catch (error) {
      logger.warn(
        { group: describeGroup(group), standby, error: messageOf(error) },
        "a standby lacks the last writes; it gets them when this node returns",
      );
    }
  }
  const groups = [...groupsOf(state.get()).values()].filter((group) =>
    isReplicatedPrimary(group, self),
  );
  await Promise.all(groups.flatMap((group) => group.standbys.map((node) => send(group, node))));
}
