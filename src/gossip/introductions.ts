// Makes a starting node known to the members that it has no connection to.

import {
  type Abortable,
  type Clock,
  type NodeId,
  type ReadableCell,
  whenCell,
} from "../lib/index.ts";

/**
 * The pauses before each broadcast, from the first connection. Peers need a moment to exchange
 * their subscriptions, and on a busy host several seconds.
 */
const pausesMs = [500, 3_500];

export type IntroductionOptions = Abortable & {
  readonly self: NodeId;
  readonly connected: ReadableCell<ReadonlySet<NodeId>>;
  readonly admitted: ReadableCell<ReadonlySet<NodeId>>;
  /** Broadcasts this node's status and its whole record. */
  readonly broadcast: () => void;
  readonly clock: Clock;
};

/**
 * What a node broadcasts at its start is lost, since it has no peers yet. Those that it connects to
 * sync with it. For the others it repeats the broadcast, so that they need not dial it.
 */
export async function introduceSelf(options: IntroductionOptions): Promise<void> {
  const { self, connected, admitted, broadcast, clock, signal } = options;
  try {
    await whenCell(connected, ({ size }) => size > 0, { signal });
    for (const pauseMs of pausesMs) {
      await clock.sleep(pauseMs, { signal });
      const isDirect = (node: NodeId) => node === self || connected.get().has(node);
      if (!admitted.get().values().every(isDirect)) broadcast();
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
