// Lets the route objects that a client sends in a row take effect together.

import type { ClusterState } from "../../model/state/index.ts";
import { recordsOf } from "../../model/state/objects/stored-object.ts";

/** A batch ends when no route object has changed for this long. */
const quietMs = 1_000;
/** Routes that keep changing delay the other changes of the state by no more than this. */
const maxHoldMs = 3_000;

type Selection = {
  readonly state: ClusterState;
  /** Set if `state` is not the current one: when to ask again. */
  readonly retryInMs?: number;
};

/**
 * kubectl and Helm send one object per request, and nothing marks the last. If a route for `/` took
 * effect before the restricted one for `/admin`, it would serve `/admin` to everyone in between. So
 * after a change to an Ingress, HTTPRoute or Gateway, routes are planned from the state before it
 * until such changes pause. Observations stay current, so failover does not wait.
 */
export class RouteBatcher {
  /** The last state that was released for planning. */
  #released: ClusterState | undefined;
  #batch: { startedAtMs: number; changedAtMs: number; latest: ClusterState } | undefined;

  /** Returns the state to plan from. `nowMs` is monotonic. */
  select(current: ClusterState, nowMs: number): Selection {
    const released = this.#released ?? current;
    if (hasRouteChanges(this.#batch?.latest ?? released, current)) {
      const startedAtMs = this.#batch?.startedAtMs ?? nowMs;
      this.#batch = { startedAtMs, changedAtMs: nowMs, latest: current };
    }
    if (this.#batch !== undefined) {
      const { startedAtMs, changedAtMs } = this.#batch;
      const endMs = Math.min(changedAtMs + quietMs, startedAtMs + maxHoldMs);
      if (nowMs < endMs) return { state: released, retryInMs: endMs - nowMs };
    }
    this.#batch = undefined;
    this.#released = current;
    return { state: current };
  }
}

function hasRouteChanges(before: ClusterState, after: ClusterState): boolean {
  return (["route", "gateway"] as const).some((type) => {
    const [old, current] = [recordsOf(before, type), recordsOf(after, type)];
    return old !== current && old.size + current.size > 0;
  });
}
