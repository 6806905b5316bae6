// Tells the cluster what the new tasks of a release have done on this node. Gossip could skip the
// moment in which one has served, whereas this node's own reports decide who gets traffic.

import {
  type Controller,
  filterChanges,
  startController,
  type TaskId,
} from "../../../lib/index.ts";
import { hasTaskEnded } from "../../../model/state/has-task-ended.ts";
import { statusOf, type Task, type TaskStatus, tasksOnNode } from "../../../model/state/index.ts";
import {
  isNewTask,
  listUnsettled,
  type ReleaseWithData,
} from "../../../model/state/restore-points/progress.ts";
import type { NodeContext } from "../../../node/context.ts";

type Deps = Pick<
  NodeContext,
  "self" | "state" | "observations" | "isSettled" | "submit" | "clock" | "logger"
>;

type Effect = "none" | "ran" | "served";

type WatchedTask = {
  hasEnded: boolean;
  /** Its last attempt to start has failed before there was a process. */
  wasRefused: boolean;
  /** Monotonic. Set while it runs without a health check. */
  uncheckedSinceMs: number | undefined;
};

type Watch = { effect: Effect; readonly tasks: Map<TaskId, WatchedTask> };

export function startWitness(deps: Deps): Controller {
  const { self, state, observations, isSettled, submit, clock, logger } = deps;
  /** By namespace and log index. */
  const watches = new Map<string, Watch>();
  let hasBegun = false;
  const findOwnEntry = ({ data }: ReleaseWithData) =>
    data.witnesses?.find(({ nodeId }) => nodeId === self);
  const listOwn = () => listUnsettled(state.get()).filter(findOwnEntry);
  const keyOf = ({ namespace, index }: ReleaseWithData) => `${namespace} ${index}`;

  /** Runs at every change, since a pass could come too late. Returns whether anything is watched. */
  const observe = () => {
    if (!isSettled.get() && !hasBegun) return false;
    const own = listOwn();
    for (const key of watches.keys())
      if (!own.some((release) => keyOf(release) === key)) watches.delete(key);
    for (const release of own) {
      // Nobody has watched what happened before this daemon started.
      const initial: Watch = { effect: hasBegun ? "none" : "served", tasks: new Map() };
      update(deps, release, watches.getOrInsert(keyOf(release), initial));
    }
    hasBegun = true;
    return own.length > 0;
  };

  return startController({
    watch: [filterChanges([state, observations, isSettled], observe)],
    reconcile: async (options) => {
      observe();
      for (const release of listOwn()) {
        const watch = watches.get(keyOf(release));
        if (watch === undefined) continue;
        const { namespace, index: releaseIndex, data, outcome } = release;
        // Once the release has ended, its data no longer returns by itself.
        const effect = watch.effect === "ran" && outcome !== "active" ? "served" : watch.effect;
        const isOver = watch.tasks.values().every(({ hasEnded }) => hasEnded);
        const isNews = effect === "served" || (effect === "ran" && !data.hasRun);
        if (!isOver && !isNews) continue;
        const last = isOver && { lastIndex: findOwnEntry(release)?.index };
        const change = { step: "witness", nodeId: self, effect, ...last } as const;
        await submit({ kind: "record_release_data", namespace, releaseIndex, change }, options);
        return;
      }
    },
    retryMaxMs: 5_000,
    failureMessage: "cannot record what the new tasks of a release have done",
    clock,
    logger,
  });
}

function update(deps: Deps, release: ReleaseWithData, watch: Watch): void {
  const [state, observations] = [deps.state.get(), deps.observations.get()];
  const raise = (effect: Effect) => {
    if (effect === "served" || watch.effect === "none") watch.effect = effect;
  };
  // The leader forgets a task of a node that it takes for lost, while the container may still run.
  for (const [id, { hasEnded }] of watch.tasks)
    if (!hasEnded && !state.tasks.has(id)) raise("served");
  for (const task of tasksOnNode(state, deps.self)) {
    if (!isNewTask(state, release, task)) continue;
    const initial = { hasEnded: false, wasRefused: false, uncheckedSinceMs: undefined };
    const watched = watch.tasks.getOrInsert(task.id, initial);
    if (watched.hasEnded) continue;
    const status = statusOf(observations, task);
    raise(judge(deps, task, watched, status));
    watched.hasEnded = hasTaskEnded(observations, task);
    // A container that has lived between two reports cannot have got any traffic.
    if (watched.hasEnded && !watched.wasRefused) raise("ran");
  }
}

function judge(
  deps: Deps,
  task: Task,
  watched: WatchedTask,
  status: TaskStatus | undefined,
): Effect {
  const nowMs = deps.clock.monotonic();
  const monitorMs = deps.state.get().services.get(task.service)?.spec.update.monitorMs ?? 0;
  // A worker takes no connections, so only its staying up shows that it works.
  const hasWorked = nowMs - (watched.uncheckedSinceMs ?? Infinity) >= monitorMs;
  const isUnchecked = status?.phase === "running" && status.health === "none";
  watched.uncheckedSinceMs = isUnchecked ? (watched.uncheckedSinceMs ?? nowMs) : undefined;
  if (task.run === undefined && (hasWorked || mayTakeRequests(status))) return "served";
  if (status === undefined) return "none";
  const { phase, restarts, startFailures = 0 } = status;
  if (phase !== "stopping") watched.wasRefused = startFailures > 0;
  return phase === "running" || phase === "completed" || restarts > startFailures ? "ran" : "none";
}

/** A service without a ready task sends its traffic to those that are not. */
function mayTakeRequests(status: TaskStatus | undefined): boolean {
  if (status === undefined) return false;
  const { tcp = [], udp = [] } = status.network ?? {};
  return tcp.length + udp.length > 0 || (status.phase === "running" && status.health === "healthy");
}
