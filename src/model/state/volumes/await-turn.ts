// Lets the holder of a volume lock wait while the leader delays the stop of a store's member.

import { type Abortable, type Clock, type ReadableCell, Wakeup } from "../../../lib/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { Observations } from "../observations.ts";
import type { VolumeLock } from "./storage-record.ts";
import { listStorePeers } from "./store-members.ts";
import { describeMemberWait, findAwaitedMemberOfAny, observeMembers } from "./store-turns.ts";
import { tasksWithVolumes } from "./volume-uses.ts";

/** This node's view may differ from the leader's for a moment. */
const graceMs = 10_000;
/** Monitor periods and start deadlines end without an event. */
const pollMs = 1_000;

type Deps = {
  readonly state: ReadableCell<ClusterState>;
  readonly observations: ReadableCell<Observations>;
  readonly clock: Clock;
};

/**
 * Resolves when the tasks under a lock no longer wait for other members. Another member's turn may
 * be a long backup, so it has no limit. Returns a sentence if they cannot stop at all.
 */
export async function awaitTurn(
  { state, observations, clock }: Deps,
  scope: Pick<VolumeLock, "volumes" | "nodes">,
  { signal }: Abortable,
): Promise<string | undefined> {
  const changed = new Wakeup();
  using cleanup = new DisposableStack();
  cleanup.defer(state.subscribe(() => changed.wake()));
  let awaitedAtMs = clock.monotonic();
  for (;;) {
    const cluster = { state: state.get(), observations: observations.get(), now: clock.now() };
    const tasks = tasksWithVolumes(cluster.state, scope);
    const member = tasks.find(
      ({ desired, service }) =>
        desired === "running" && listStorePeers(cluster.state, service).length > 0,
    );
    if (member === undefined) return undefined;
    const wait = findAwaitedMemberOfAny(observeMembers(cluster), tasks);
    if (wait?.reason === "awaiting_member") awaitedAtMs = clock.monotonic();
    if (clock.monotonic() - awaitedAtMs >= graceMs)
      return wait && `${member.service} ${describeMemberWait(wait)}`;
    changed.reset();
    await changed.wait(clock, { atMostMs: pollMs, signal });
    signal.throwIfAborted();
  }
}
